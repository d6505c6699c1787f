//! Finds the keys for S3. Keys in files are read for each request, so they can be renewed while a command runs.
//! No metadata address is ever asked.

use std::{
    collections::BTreeMap,
    fmt,
    fs::File,
    io::Read,
    path::{Path, PathBuf},
    sync::Arc,
};

use async_trait::async_trait;
use dynamo_text::ini::{self, LeadingSign, Line, unquoted};
use object_store::{CredentialProvider, aws::AwsCredential};
use parking_lot::Mutex;

use super::{Error, variable};

pub const KEY: &str = "AWS_ACCESS_KEY_ID";
pub const SECRET: &str = "AWS_SECRET_ACCESS_KEY";
pub const TOKEN: &str = "AWS_SESSION_TOKEN";
/// More than any file of keys or authorities has.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// How the command proves its rights.
pub enum Identity {
    Keys(Arc<Keys>),
    /// A token that STS exchanges for the keys of a role.
    Web {
        token_file: String,
        role: String,
    },
}

/// Takes the first that is there: `given`, keys in the environment, a web identity, the user's credentials file.
pub fn find(given: Option<&Path>) -> Result<Identity, Error> {
    if let Some(path) = given {
        return in_files(path);
    }
    if variable(KEY).or_else(|| variable(SECRET)).is_some() {
        let origin = "the environment".to_owned();
        let last = Mutex::new(assemble(&origin, |name| Ok(variable(name)))?);
        return Ok(Identity::Keys(Arc::new(Keys { origin, path: None, last })));
    }
    if let (Some(token_file), Some(role)) = (variable("AWS_WEB_IDENTITY_TOKEN_FILE"), variable("AWS_ROLE_ARN")) {
        read_text(Path::new(&token_file))?;
        return Ok(Identity::Web { token_file, role });
    }
    let usual = || std::env::home_dir().map(|home| home.join(".aws/credentials")).filter(|path| path.exists());
    match variable("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from).or_else(usual) {
        Some(path) => in_files(&path),
        None => Err(Error::refused(format!(
            "there are no keys for S3. Set {KEY} and {SECRET}, or name a file or folder with --s3-credentials"
        ))),
    }
}

fn in_files(path: &Path) -> Result<Identity, Error> {
    let (origin, last) = (path.display().to_string(), Mutex::new(read(path)?));
    // A pipe can be read only once.
    let path = (path.is_file() || path.is_dir()).then(|| path.to_owned());
    Ok(Identity::Keys(Arc::new(Keys { origin, path, last })))
}

/// An access key with its secret.
pub struct Keys {
    origin: String,
    path: Option<PathBuf>,
    last: Mutex<Arc<AwsCredential>>,
}

impl Keys {
    /// Where they come from, for messages.
    pub fn origin(&self) -> &str {
        &self.origin
    }

    pub fn can_change(&self) -> bool {
        self.path.is_some()
    }

    /// The keys as they are now. While their file is being replaced, these are the last ones that could be read.
    pub fn current(&self) -> Arc<AwsCredential> {
        let mut last = self.last.lock();
        if let Some(Ok(keys)) = self.path.as_deref().map(read) {
            *last = keys;
        }
        last.clone()
    }
}

#[async_trait]
impl CredentialProvider for Keys {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        Ok(self.current())
    }
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the keys from {}", self.origin)
    }
}

fn read(path: &Path) -> Result<Arc<AwsCredential>, Error> {
    let shown = path.display();
    if path.is_dir() {
        let file = |name: &str| Some(path.join(name)).filter(|file| file.exists());
        return assemble(&format!("the folder {shown}"), |name| file(name).as_deref().map(read_text).transpose());
    }
    let text = read_text(path)?;
    let profiles = profiles(&text);
    if !profiles.values().any(|settings| settings.contains_key(KEY) || settings.contains_key(SECRET)) {
        return Err(Error::refused(format!(
            "{shown} holds no keys for S3. It needs the lines `aws_access_key_id = ...` and \
             `aws_secret_access_key = ...`"
        )));
    }
    let wanted = variable("AWS_PROFILE").unwrap_or_else(|| "default".to_owned());
    let Some(settings) = profiles.get(wanted.as_str()).or_else(|| profiles.get("")) else {
        let names = profiles.into_keys().collect::<Vec<_>>().join(", ");
        return Err(Error::refused(format!("{shown} has no profile {wanted}. Set AWS_PROFILE to one of: {names}")));
    };
    assemble(&format!("the profile {wanted} in {shown}"), |name| Ok(settings.get(name).map(|&value| value.to_owned())))
}

/// The settings of each profile, with their names in capitals. Lines above the first header are the profile "", so a
/// file of shell variables works, too.
pub fn profiles(text: &str) -> BTreeMap<&str, BTreeMap<String, &str>> {
    let (mut profiles, mut profile) = (BTreeMap::<_, BTreeMap<_, _>>::new(), "");
    for (_, line) in ini::lines(text, LeadingSign::Value) {
        match line {
            Line::Section(name) => profile = unquoted(name.trim_start_matches("profile ").trim()),
            Line::Setting(name, value) => {
                let name = name.trim_start_matches("export ").trim().to_ascii_uppercase();
                // A command line may begin and end with quoted words.
                let value = if name == "CREDENTIAL_PROCESS" { value } else { unquoted(value) };
                profiles.entry(profile).or_default().insert(name, value);
            }
            Line::Other => {}
        }
    }
    profiles
}

pub fn assemble(
    origin: &str,
    get: impl Fn(&str) -> Result<Option<String>, Error>,
) -> Result<Arc<AwsCredential>, Error> {
    let optional = |name| match get(name)?.as_deref().map(str::trim) {
        None | Some("") => Ok(None),
        // The key and the token become HTTP headers.
        Some(value) if value.contains(char::is_control) || (name != SECRET && !value.is_ascii()) => Err(
            Error::refused(format!("{name} of {origin} has several lines or a special character. Give only the value")),
        ),
        Some(value) => Ok(Some(value.to_owned())),
    };
    let required = |name| {
        optional(name)?.ok_or_else(|| Error::refused(format!("{origin} lacks {name}. Give both {KEY} and {SECRET}")))
    };
    Ok(Arc::new(AwsCredential { key_id: required(KEY)?, secret_key: required(SECRET)?, token: optional(TOKEN)? }))
}

/// Reads a small text file, as any editor may have saved it.
pub fn read_text(path: &Path) -> Result<String, Error> {
    let cannot = |why: String| Error::refused(format!("can't read {}: {why}", path.display()));
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| cannot(error.to_string()))?;
    dynamo_text::decode(bytes).map_err(|error| cannot(error.to_string()))
}
