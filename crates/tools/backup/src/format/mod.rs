//! The stored format, without I/O. It is released: see docs/internals/FORMATS.md before you change it.
//!
//! Its messages are apart from those of `dynamo-wire`, so that a change of the protocol can't change backups.

pub mod frame;
pub mod manifest;
pub mod names;
pub mod part;
pub mod segment;
pub mod summary;

/// The first word of the marker and of each manifest. The version follows it.
pub const MAGIC: &str = "dynamo-backup";
pub const VERSION: u32 = 1;
/// The version of a manifest with sets, maps or counters.
pub const VERSION_WITH_TYPES: u32 = 2;
/// The version of a recovery window in an archive with several histories, or with clock uncertainties. No other object
/// has it.
pub const VERSION_WITH_HISTORIES: u32 = 3;

/// Why an object can't be used. The text follows the object's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Corruption {
    #[error("is missing")]
    Missing,
    #[error("has {found} bytes instead of {expected}")]
    Size { found: u64, expected: u64 },
    #[error("is damaged (wrong checksum)")]
    Checksum,
    #[error("is damaged (invalid content)")]
    Malformed,
    #[error("has format {0}, which is newer than this program knows")]
    Newer(u32),
}

/// The words of the first line that follow the version, and the length of this line with its end.
pub fn first_line(bytes: &[u8]) -> Result<(Vec<&str>, usize), Corruption> {
    first_line_up_to(bytes, VERSION_WITH_TYPES)
}

/// The same for an object whose newest version is another one.
pub fn first_line_up_to(bytes: &[u8], newest: u32) -> Result<(Vec<&str>, usize), Corruption> {
    let line = bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let mut words = str::from_utf8(line).map_err(|_| Corruption::Malformed)?.trim_end_matches('\r').split(' ');
    match (words.next(), words.next().and_then(|version| version.parse().ok())) {
        (Some(MAGIC), Some(version)) if (VERSION..=newest).contains(&version) => Ok((words.collect(), line.len() + 1)),
        (Some(MAGIC), Some(version)) if version > newest => Err(Corruption::Newer(version)),
        _ => Err(Corruption::Malformed),
    }
}

fn require(is_valid: bool) -> Result<(), Corruption> {
    if is_valid { Ok(()) } else { Err(Corruption::Malformed) }
}
