//! Reads the files that `tests/released/fixtures/make.py` has made with earlier releases.

use std::{
    env,
    fs::{self, File},
    io::Read,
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

pub fn path(release: &str, name: &str) -> PathBuf {
    repository("tests/released/fixtures").join(release).join(name)
}

/// Prepares three nodes with the disks of 0.2.0, which have the [sample](super::sample). It starts none.
pub fn nodes_of_0_2_0(settings: &Value) -> Nodes {
    let nodes = Nodes::put_down_with(3, settings);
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
    while let header @ [1..=u8::MAX, ..] = take(BLOCK) {
        let path = into.join(field(&header[..100]));
        let size = octal(&header[124..136]);
        let (length, pieces) = match header[156] {
            b'5' => {
                fs::create_dir_all(path).unwrap();
                continue;
            }
            b'0' => (size, vec![(0, size)]),
            b'S' if header[482] == 0 => {
                let pieces = header[386..482].chunks(24).filter(|piece| piece[0] != 0);
                (octal(&header[483..495]), pieces.map(|piece| (octal(&piece[..12]), octal(&piece[12..]))).collect())
            }
            _ => panic!("{} is a link, or has a long name or many holes", path.display()),
        };
        let mode = octal(&header[100..108]) as u32;
        let file = File::options().write(true).create_new(true).mode(mode).open(path).unwrap();
        file.set_len(length).unwrap();
        for (offset, length) in pieces {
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
