//! The standard streams of the process as plain files, and writing that copes with a full pipe.

use std::{
    fs::File,
    io::{self, ErrorKind, Write},
    os::fd::AsFd,
    thread::sleep,
    time::Duration,
};

/// Pause before the next attempt to write to a full non-blocking pipe.
const TRY_AGAIN: Duration = Duration::from_millis(5);

/// Standard output or standard error, without the lock of the standard library, for which other threads would wait.
pub enum Stream {
    /// A descriptor of its own.
    Own(File),
    /// There was no free descriptor.
    Output,
    Errors,
}

impl Stream {
    pub fn output() -> Self {
        io::stdout().as_fd().try_clone_to_owned().map_or(Self::Output, |fd| Self::Own(fd.into()))
    }

    pub fn errors() -> Self {
        io::stderr().as_fd().try_clone_to_owned().map_or(Self::Errors, |fd| Self::Own(fd.into()))
    }
}

impl Write for Stream {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        match self {
            Self::Own(file) => file.write(text),
            Self::Output => io::stdout().write(text),
            Self::Errors => io::stderr().write(text),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Output => io::stdout().flush(),
            Self::Own(_) | Self::Errors => Ok(()),
        }
    }
}

/// Writes the whole text, and returns how much was written. Another process may have made a shared pipe non-blocking,
/// so a full pipe is no reason to lose text.
pub fn write_whole(to: &mut impl Write, text: &[u8]) -> (usize, io::Result<()>) {
    let mut written = 0;
    while written < text.len() {
        match to.write(&text[written..]) {
            Ok(0) => return (written, Err(ErrorKind::WriteZero.into())),
            Ok(more) => written += more,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => sleep(TRY_AGAIN),
            Err(error) => return (written, Err(error)),
        }
    }
    (written, Ok(()))
}
