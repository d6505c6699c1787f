//! How messages name one generation of a bucket.

/// The name that means only this generation of a bucket. No bucket can be created under such a name.
pub fn generation_name(bucket: &str, generation: u64) -> String {
    format!("{bucket}#{generation}")
}
