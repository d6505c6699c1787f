//! Why definitions can't be read.

/// Each variant has the sentence for the user. A function that can only fail as `Invalid` returns just that.
#[derive(Debug)]
pub enum ReadError {
    /// The files define tables, but the user has to give a value with `--param`.
    NeedsParameter(String),
    /// A file is wrong or unreadable, or a parameter is.
    Invalid(String),
}

impl ReadError {
    /// Puts the file or the resource in front of the sentence.
    pub fn within(self, place: &str) -> Self {
        match self {
            Self::NeedsParameter(why) => Self::NeedsParameter(format!("{place}: {why}")),
            Self::Invalid(why) => Self::Invalid(format!("{place}: {why}")),
        }
    }
}

impl From<String> for ReadError {
    fn from(why: String) -> Self {
        Self::Invalid(why)
    }
}
