//! The names of a bucket's mode, and of one of its generations.

use crate::v1::Bucket;

/// By their numbers in `BucketMode`, from 1.
const MODES: [&str; 6] = ["siblings", "last-write-wins", "table", "set", "map", "counter"];

impl Bucket {
    /// Its mode, as people write it.
    pub fn mode_name(&self) -> &'static str {
        MODES.get(self.mode.max(1) as usize - 1).unwrap_or(&"unknown")
    }

    /// The value of the field `mode` for such a name.
    pub fn mode_named(name: &str) -> Option<i32> {
        (1..).zip(MODES).find_map(|(number, known)| (known == name).then_some(number))
    }
}

/// The name that means only this generation of a bucket. No bucket can be created under such a name.
pub fn generation_name(bucket: &str, generation: u64) -> String {
    format!("{bucket}#{generation}")
}
