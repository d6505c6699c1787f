//! The folders in S3 that a caller may export to, or import from.

/// Whether the text is `s3://BUCKET` or `s3://BUCKET/FOLDER`. A bucket's name may end with `*`.
pub fn is_s3_folder(text: &str) -> bool {
    let is_plain =
        |text: &str, signs: &str| text.chars().all(|sign| sign.is_ascii_alphanumeric() || signs.contains(sign));
    split(text).is_some_and(|(bucket, folder)| {
        !bucket.is_empty() && is_plain(bucket.strip_suffix('*').unwrap_or(bucket), "._-") && is_plain(folder, "._-=/")
    })
}

/// Whether one of the folders has all objects of `bucket` whose keys begin with `prefix`.
pub fn is_in_folders(folders: &[String], bucket: &str, prefix: &str) -> bool {
    folders.iter().filter_map(|folder| split(folder)).any(|(own, folder)| {
        let is_bucket = own.strip_suffix('*').map_or(own == bucket, |begin| bucket.starts_with(begin));
        is_bucket && (folder.is_empty() || prefix.strip_prefix(folder).is_some_and(|rest| rest.starts_with('/')))
    })
}

fn split(url: &str) -> Option<(&str, &str)> {
    let rest = url.strip_prefix("s3://")?.trim_end_matches('/');
    Some(rest.split_once('/').unwrap_or((rest, "")))
}
