//! The folders in S3 that a caller may export to, or import from.

/// Whether the text is `s3://BUCKET` or `s3://BUCKET/FOLDER`. A bucket's name may end with `*`.
pub fn is_s3_folder(text: &str) -> bool {
    let Some((bucket, folder)) = split_url(text) else { return false };
    let bucket_prefix = bucket.strip_suffix('*').unwrap_or(bucket);
    !bucket.is_empty() && is_alphanumeric_or(bucket_prefix, "._-") && is_alphanumeric_or(folder, "._-=/")
}

/// Whether one of the folders has all objects of `bucket` whose keys begin with `prefix`.
pub fn is_in_folders(folders: &[String], bucket: &str, prefix: &str) -> bool {
    folders.iter().filter_map(|url| split_url(url)).any(|(bucket_pattern, folder)| {
        let bucket_matches = match bucket_pattern.strip_suffix('*') {
            Some(bucket_prefix) => bucket.starts_with(bucket_prefix),
            None => bucket == bucket_pattern,
        };
        // The slash keeps the folder `shop` from covering `shop-2`.
        let folder_matches = folder.is_empty() || prefix.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/'));
        bucket_matches && folder_matches
    })
}

/// Whether one of the folders has all that `other` has. A bucket with a `*` is only within one with a `*`.
pub fn covers_folder(folders: &[String], other: &str) -> bool {
    split_url(other).is_some_and(|(bucket, folder)| is_in_folders(folders, bucket, &format!("{folder}/")))
}

fn is_alphanumeric_or(text: &str, punctuation: &str) -> bool {
    text.chars().all(|character| character.is_ascii_alphanumeric() || punctuation.contains(character))
}

/// Returns the bucket and the folder, which may be empty.
fn split_url(url: &str) -> Option<(&str, &str)> {
    let rest = url.strip_prefix("s3://")?.trim_end_matches('/');
    Some(rest.split_once('/').unwrap_or((rest, "")))
}
