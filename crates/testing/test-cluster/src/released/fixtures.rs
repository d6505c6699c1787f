//! Reads the files that `tests/released/fixtures/make.py` has made with earlier releases.

use std::{
    env,
    fs::{self, File},
    io::Read,
    ops::Range,
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

use dynamo_test_support::{files::repository, tools};
use flate2::read::GzDecoder;
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize;
use serde_json::Value;

use crate::{ledger::Group, nodes::Nodes};

/// The size of a block of a tar archive.
const BLOCK: usize = 512;
// The fields of a header of GNU tar. Numbers are octal text.
const NAME: Range<usize> = 0..100;
const MODE: Range<usize> = 100..108;
const SIZE: Range<usize> = 124..136;
const TYPE: usize = 156;
/// The parts of a sparse file that hold data. Each entry has an offset and a length of [`NUMBER_BYTES`].
const SPARSE_MAP: Range<usize> = 386..482;
/// Not 0 if the sparse map goes on in further blocks.
const IS_EXTENDED: usize = 482;
/// The length of a sparse file with its holes.
const SPARSE_SIZE: Range<usize> = 483..495;
const NUMBER_BYTES: usize = 12;
const TYPE_FILE: u8 = b'0';
const TYPE_FOLDER: u8 = b'5';
const TYPE_SPARSE: u8 = b'S';

pub fn path(release: &str, name: &str) -> PathBuf {
    repository("tests/released/fixtures").join(release).join(name)
}

/// Prepares three nodes with the disks of 0.2.0, which have the [sample](super::sample). It starts none.
pub fn nodes_of_0_2_0(settings: &Value) -> Nodes {
    let nodes = Nodes::prepare_with(3, settings);
    unpack(&path("0.2.0", "nodes.tar.gz"), nodes.data_dir("node-1").ancestors().nth(2).unwrap());
    nodes
}

/// The [ledger](crate::ledger) of four nodes, which were killed during a transaction of each group.
#[derive(Deserialize)]
pub struct RecordedLedger {
    /// A time in the archive at which each group had one commit. The later commits are only on the disks.
    pub archived_at: String,
    pub killed_at: String,
    pub groups: Vec<Group>,
}

impl RecordedLedger {
    /// Unpacks the folders `node-1` to `node-4`, and `archived`.
    pub fn unpack(release: &str, into: &Path) -> Self {
        unpack(&path(release, "ledger.tar.gz"), into);
        serde_json::from_slice(&fs::read(into.join("ledger.json")).unwrap()).unwrap()
    }
}

/// A wall clock that goes on from a time of a recording, because a stream's records and a transaction's token expire.
pub struct Clock {
    offset_s: i64,
}

impl From<&str> for Clock {
    fn from(time: &str) -> Self {
        Self { offset_s: time.parse::<Timestamp>().unwrap().as_second() - Timestamp::now().as_second() }
    }
}

impl Clock {
    pub fn now(&self) -> Timestamp {
        Timestamp::now() + SignedDuration::from_secs(self.offset_s)
    }

    /// The environment in which a program has this clock.
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        let folder = PathBuf::from(format!("/usr/lib/{}-linux-gnu/faketime", env::consts::ARCH));
        let library = tools::find("libfaketimeMT.so.1", &[folder], "recorded");
        vec![
            ("LD_PRELOAD", library.display().to_string()),
            ("FAKETIME", format!("{:+}", self.offset_s)),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ]
    }
}

/// Unpacks a compressed archive of GNU tar that has only folders, plain files and sparse files.
pub fn unpack(archive: &Path, into: &Path) {
    fs::create_dir_all(into).unwrap();
    let mut bytes = Vec::new();
    GzDecoder::new(File::open(archive).unwrap()).read_to_end(&mut bytes).unwrap();

    let mut rest = &bytes[..];
    let mut take = |length: usize| &rest.split_off(..length.next_multiple_of(BLOCK)).unwrap()[..length];
    // A block of zeros ends the archive.
    while let header @ [1..=u8::MAX, ..] = take(BLOCK) {
        let path = into.join(field(&header[NAME]));
        let size = octal(&header[SIZE]);
        let (length, extents) = match header[TYPE] {
            TYPE_FOLDER => {
                fs::create_dir_all(path).unwrap();
                continue;
            }
            TYPE_FILE => (size, vec![(0, size)]),
            TYPE_SPARSE if header[IS_EXTENDED] == 0 => {
                let entries = header[SPARSE_MAP].chunks(2 * NUMBER_BYTES).filter(|entry| entry[0] != 0);
                let extents = entries.map(|entry| (octal(&entry[..NUMBER_BYTES]), octal(&entry[NUMBER_BYTES..])));
                (octal(&header[SPARSE_SIZE]), extents.collect())
            }
            _ => panic!("{} is a link, or has a long name or many holes", path.display()),
        };

        let mode = octal(&header[MODE]) as u32;
        let file = File::options().write(true).create_new(true).mode(mode).open(path).unwrap();
        file.set_len(length).unwrap();
        for (offset, length) in extents {
            file.write_all_at(take(length as usize), offset).unwrap();
        }
    }
}

fn field(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap().trim_end_matches('\0')
}

fn octal(bytes: &[u8]) -> u64 {
    u64::from_str_radix(field(bytes), 8).unwrap()
}
