//! The standard streams of the process as plain files, and writing that copes with a full pipe.

use std::{
    fs::File,
    io::{self, ErrorKind, Write},
    os::fd::AsFd,
    thread::sleep,
    time::Duration,
};

/// Pause before the next attempt to write to a full non-blocking pipe.
const FULL_PIPE_PAUSE: Duration = Duration::from_millis(5);

/// Standard output or standard error, without the lock of the standard library, for which other threads would wait.
pub enum Stream {
    /// A descriptor of its own.
    Own(File),
    /// The library's standard output, if there was no free descriptor.
    Output,
    /// The same for standard error.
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

/// A write has failed after some bytes, which may be none.
pub struct PartialWrite {
    pub written: usize,
    pub error: io::Error,
}

/// Writes the whole text, and waits while a pipe is full.
pub fn write_whole(stream: &mut impl Write, text: &[u8]) -> Result<(), PartialWrite> {
    let mut written = 0;
    while written < text.len() {
        match stream.write(&text[written..]) {
            Ok(0) => return Err(PartialWrite { written, error: ErrorKind::WriteZero.into() }),
            Ok(more) => written += more,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            // Another process may have made a shared pipe non-blocking. That is no reason to lose text.
            Err(error) if error.kind() == ErrorKind::WouldBlock => sleep(FULL_PIPE_PAUSE),
            Err(error) => return Err(PartialWrite { written, error }),
        }
    }
    Ok(())
}
