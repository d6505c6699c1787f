//! An output file with a running checksum, so that a later run can tell whether the file has changed.

use std::{
    fs::File,
    io::{self, Read, Write},
};

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::manifest::{Checksum, md5_of};

/// The beginning of a file that is safely on disk.
#[derive(Serialize, Deserialize)]
pub struct Part {
    bytes: u64,
    pub keys: u64,
    pub md5: Checksum,
}

pub struct PartWriter {
    file: File,
    bytes: u64,
    md5: Md5,
}

impl PartWriter {
    /// Empties the file.
    pub fn new(file: File) -> io::Result<Self> {
        file.set_len(0)?;
        Ok(Self { file, bytes: 0, md5: Md5::new() })
    }

    /// Checks that the file begins with `part`, and cuts off the rest.
    pub fn resume(file: File, part: &Part) -> io::Result<Self> {
        let md5 = md5_of((&file).take(part.bytes))?;
        if md5.clone().finalize()[..] != part.md5 {
            return Err(io::Error::other("it has changed since the export was interrupted"));
        }
        file.set_len(part.bytes)?;
        Ok(Self { file, bytes: part.bytes, md5 })
    }

    pub fn sync(&self, keys: u64) -> io::Result<Part> {
        self.file.sync_data()?;
        Ok(Part { bytes: self.bytes, keys, md5: self.md5.clone().finalize().into() })
    }
}

impl Write for PartWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.md5.update(&bytes[..written]);
        self.bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
