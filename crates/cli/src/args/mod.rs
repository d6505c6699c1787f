//! Flags that several commands share: keys, paths, buckets and the format of the output. [`Endpoint`] names a cluster.

mod endpoint;

use std::{
    env,
    ffi::{OsStr, OsString},
    os::unix::ffi::{OsStrExt, OsStringExt},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use clap::{
    Args,
    builder::{PathBufValueParser, TypedValueParser},
};
use dynamo_import_export::import::TypedName;
pub use dynamo_terminal::formatting::display_key;

pub use self::endpoint::Endpoint;
use crate::{failure::Failure, hints, output::Format};

/// The client port of the first node of `dynamo local`.
pub const LOCAL_PORT: u16 = dynamo_local_cluster::DEFAULT_CLIENT_PORT;
/// The port of `dynamo sandbox`.
pub const SANDBOX_PORT: u16 = 8000;
/// The default directory of `dynamo local`.
pub const LOCAL_DIR: &str = ".dynamo";

/// Treats empty environment variables as not set.
pub fn without_empty_variables(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|arg| {
        let is_empty = arg.get_env().is_some_and(|name| env::var_os(name).is_some_and(|value| value.is_empty()));
        if is_empty { arg.env(None::<&'static str>) } else { arg }
    });
    command.mut_subcommands(without_empty_variables)
}

/// Parses the path of a file or folder. `~` stands for the home directory, also where the shell does not replace it,
/// as in `--dir=~/data` and in variables. The exception is a path that exists under this very name.
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(from_home)
}

fn from_home(path: PathBuf) -> PathBuf {
    match (path.strip_prefix("~"), env::home_dir()) {
        (Ok(rest), Some(home)) if !path.exists() => home.join(rest),
        _ => path,
    }
}

/// Which key.
#[derive(Debug, Clone, Args)]
pub struct Key {
    /// The key; one that begins with a hyphen comes after --
    key: OsString,
    /// The key is given in base64, for keys that are not text
    #[arg(long)]
    key_base64: bool,
}

impl Key {
    /// The key as it was typed.
    pub fn given(&self) -> &OsStr {
        &self.key
    }

    /// The key as bytes.
    pub fn bytes(&self) -> Result<Bytes, Failure> {
        key_bytes(&self.key, self.key_base64)
    }
}

/// Decodes a key from the command line.
pub fn key_bytes(key: &OsStr, is_base64: bool) -> Result<Bytes, Failure> {
    if !is_base64 {
        return Ok(Bytes::copy_from_slice(key.as_bytes()));
    }
    dynamo_json::from_base64(key.as_bytes()).map_err(|error| {
        Failure::usage(format!("the key {} is no base64: {error}. Nothing was asked for", Path::new(key).display()))
    })
}

/// Parses an attribute of a DynamoDB table's key: its name and its type.
pub fn key_attribute(text: &str) -> Result<TypedName, &'static str> {
    let attribute = text.rsplit_once(':').map(|(name, kind)| TypedName::new(name, &kind.to_uppercase()));
    let attribute = attribute.filter(|key| !key.name.is_empty() && ["S", "N", "B"].contains(&key.kind.as_str()));
    attribute.ok_or("give a name and a type, such as id:S for strings, id:N for numbers or id:B for binary keys")
}

/// For whom the output is.
#[derive(Debug, Clone, Copy, Args)]
pub struct Output {
    /// For people or for programs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}

impl Output {
    /// Whether the output is for a program.
    pub fn json(self) -> bool {
        self.output == Format::Json
    }
}

/// Which bucket.
#[derive(Debug, Clone, Args)]
pub struct Bucket {
    /// Bucket of the key
    #[arg(long, default_value = dynamo_wire::DEFAULT_BUCKET, value_name = "NAME")]
    pub bucket: String,
}

/// A key as an argument that the user can copy to a shell. If needed, with the flag for its bucket.
pub fn to_copy(bucket: &str, key: &[u8]) -> String {
    let bucket = match bucket {
        "" | dynamo_wire::DEFAULT_BUCKET => String::new(),
        other => format!("--bucket {} ", hints::shell_quote(other)),
    };
    let separator = if key.starts_with(b"-") { "-- " } else { "" };
    format!("{bucket}{separator}{}", hints::shell_quote(OsString::from_vec(key.to_vec())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_to_copy_is_one_word_of_a_shell_and_no_flag() {
        assert_eq!(to_copy("default", b"cart:alice"), "cart:alice");
        assert_eq!(to_copy("b", b"two words"), "--bucket b 'two words'");
        assert_eq!(to_copy("b", b"-k"), "--bucket b -- -k");
        assert_eq!(to_copy("default", b"it's $HOME"), "'it'\\''s $HOME'");
    }
}
