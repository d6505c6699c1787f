//! Reads the keys in an AWS credentials file, or in a folder with one file for each variable, such as a mounted Secret.

use std::{fs::File, io::Read, path::Path};

use super::{Error, KEY, Keys, SECRET, assemble, variable};
use crate::location::profile::sections;

/// More than any file of keys or authorities has.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// A key in base64 is longer.
const PATH_BYTES_USUAL: usize = 512;

pub(super) fn read(path: &Path) -> Result<Keys, Error> {
    let shown = path.display();
    if path.is_dir() {
        let file = |name: &str| Some(path.join(name)).filter(|file| file.exists());
        return assemble(&format!("the folder {shown}"), |name| file(name).as_deref().map(read_text).transpose());
    }
    let text = read_text(path)?;
    let profiles = sections(&text);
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
    assemble(&format!("the profile {wanted} in {shown}"), |name| Ok(settings.get(name).cloned()))
}

/// Refuses a key that was given in place of its file. Any other error would show it.
pub fn check_is_path(path: &Path) -> Result<(), Error> {
    let text = path.to_string_lossy();
    let is_key_of_aws = text.len() == 40 && text.chars().all(|c| c.is_ascii_alphanumeric() || "+/".contains(c));
    if (is_key_of_aws || text.len() > PATH_BYTES_USUAL || text.contains(['{', '=', '\n'])) && !path.exists() {
        return Err(Error::refused(
            "a flag or a variable for credentials names no file or folder, and seems to hold the secret itself. Put \
             the secret into a file, and give its path",
        ));
    }
    Ok(())
}

/// Reads a small text file, as any editor may have saved it.
pub fn read_text(path: &Path) -> Result<String, Error> {
    check_is_path(path)?;
    let cannot = |why: String| Error::refused(format!("can't read {}: {why}", path.display()));
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| cannot(error.to_string()))?;
    dynamo_text::decode(bytes).map_err(|error| cannot(error.to_string()))
}
