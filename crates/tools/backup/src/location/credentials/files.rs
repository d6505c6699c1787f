//! Reads keys from files: from a profile, from an AWS credentials file that a flag names, or from a folder with one
//! file for each variable, such as a mounted Secret.

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
};

use super::{Error, KEY, Keys, SECRET, checked_keys, source::Source};
use crate::location::profile::{self, AwsProfile, Settings};

/// More than any file of keys or authorities has.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// A key in base64 is longer.
const PATH_BYTES_USUAL: usize = 512;
/// The length of the secret keys that AWS issues.
const AWS_SECRET_CHARS: usize = 40;

/// Where to read keys again.
pub(super) enum KeyFile {
    /// The file or folder that a flag names.
    Path(PathBuf),
    /// The profile of this name.
    Profile(String),
}

impl KeyFile {
    pub fn read(&self) -> Result<Keys, Error> {
        match self {
            Self::Path(path) => read(path),
            Self::Profile(name) => keys_of(&AwsProfile::read(Some(name))?),
        }
    }

    /// A pipe can be read only once, so its keys stay.
    pub fn into_source(self, initial_keys: Keys, is_pipe: bool) -> Source {
        if is_pipe { Source::Fixed(initial_keys) } else { Source::File { file: self, initial_keys } }
    }
}

pub(super) fn is_pipe(path: &Path) -> bool {
    !path.is_file() && !path.is_dir()
}

/// Half of a pair counts, so that the user learns what is missing.
pub(super) fn has_keys(settings: Option<&Settings>) -> bool {
    settings.is_some_and(|settings| settings.contains_key(KEY) || settings.contains_key(SECRET))
}

/// If the credentials file has keys, a session token in the config file does not belong to them.
pub(super) fn keys_of(profile: &AwsProfile) -> Result<Keys, Error> {
    let settings = match profile.in_credentials_file() {
        Some(settings) if has_keys(Some(settings)) => settings,
        _ => &profile.settings,
    };
    checked_keys(&format!("the profile {}", profile.name), |name| Ok(settings.get(name).cloned()))
}

/// The keys in the file or folder that a flag names.
pub(super) fn read(path: &Path) -> Result<Keys, Error> {
    let origin = path.display();
    if path.is_dir() {
        return checked_keys(&format!("the folder {origin}"), |name| read_text_if_exists(&path.join(name)));
    }

    let sections = profile::sections(&read_text(path)?);
    if !sections.values().any(|settings| has_keys(Some(settings))) {
        return Err(Error::refused(format!(
            "{origin} holds no keys for S3. It needs the lines `aws_access_key_id = ...` and \
             `aws_secret_access_key = ...`"
        )));
    }
    let wanted = profile::name_in_environment().unwrap_or_else(|| profile::DEFAULT.to_owned());
    let Some(settings) = profile::settings_of(&sections, &wanted) else {
        let names = Vec::from_iter(sections.into_keys()).join(", ");
        return Err(Error::refused(format!("{origin} has no profile {wanted}. Set AWS_PROFILE to one of: {names}")));
    };
    checked_keys(&format!("the profile {wanted} in {origin}"), |name| Ok(settings.get(name).cloned()))
}

/// Refuses a key that was given in place of its file. Any other error would show it.
pub fn check_is_path(path: &Path) -> Result<(), Error> {
    let text = path.to_string_lossy();
    let is_aws_secret =
        text.len() == AWS_SECRET_CHARS && text.chars().all(|c| c.is_ascii_alphanumeric() || "+/".contains(c));
    let looks_like_secret = is_aws_secret || text.len() > PATH_BYTES_USUAL || text.contains(['{', '=', '\n']);
    if looks_like_secret && !path.exists() {
        return Err(Error::refused(
            "a flag or a variable for credentials names no file or folder, and seems to hold the secret itself. Put \
             the secret into a file, and give its path",
        ));
    }
    Ok(())
}

/// Reads a small text file that a user has saved.
pub fn read_text(path: &Path) -> Result<String, Error> {
    check_is_path(path)?;
    let unreadable = |why: String| Error::refused(format!("can't read {}: {why}", path.display()));
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| unreadable(error.to_string()))?;
    dynamo_text::decode(bytes).map_err(|error| unreadable(error.to_string()))
}

/// The same for a file that may be missing.
pub fn read_text_if_exists(path: &Path) -> Result<Option<String>, Error> {
    if path.exists() { read_text(path).map(Some) } else { Ok(None) }
}
