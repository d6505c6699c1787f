//! The folder of DynamoDB's export format.
//!
//! ```text
//! AWSDynamoDB/ID/manifest-summary.json    written last
//!                manifest-files.json      a line for each data file
//!                manifest-*.md5           the MD5 of each manifest, in base64
//!                data/*.json.gz           a line for each item
//!                dynamo-settings.json     only in our exports: the header, with keys and indexes
//! ```

use std::{
    fs::{self, File},
    io::{self, Read},
    ops::ControlFlow,
    path::{Path, PathBuf},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use dynamo_wire::v1::Dataset;
use jiff::Timestamp;
use md5::{Digest, Md5};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;

use super::header;
use crate::input;

pub const ROOT: &str = "AWSDynamoDB";
pub const DATA: &str = "data";
pub const SUMMARY: &str = "manifest-summary.json";
pub const FILES: &str = "manifest-files.json";
pub const SETTINGS: &str = "dynamo-settings.json";
pub const JSON_FORMAT: &str = "DYNAMODB_JSON";

pub const ION: &str = "Amazon Ion is not supported: export the table again with --export-format DYNAMODB_JSON";
pub const INCREMENTAL: &str = "incremental exports are not supported: export the table with --export-type FULL_EXPORT";

/// The largest JSON object in a manifest.
const OBJECT_BYTES_MAX: usize = 1 << 20;

pub type Checksum = [u8; 16];

/// Reads to the end. More bytes can be added to the result.
pub fn md5_of(mut from: impl Read) -> io::Result<Md5> {
    let mut md5 = Md5::new();
    let mut buffer = vec![0; 256 << 10];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(md5),
            read => md5.update(&buffer[..read]),
        }
    }
}

pub fn hex(checksum: &[u8]) -> String {
    checksum.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The name of an export's folder.
pub fn export_id(started: Timestamp) -> String {
    format!("{:014}-{:08x}", started.as_millisecond(), started.subsec_nanosecond())
}

/// The path of a data file in an export's folder.
pub fn data_file(number: usize) -> String {
    format!("{DATA}/{number:06}.json.gz")
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Summary {
    table_arn: String,
    item_count: u64,
    output_format: String,
    export_type: Option<String>,
}

/// A line of `manifest-files.json`.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DataFile {
    pub item_count: u64,
    pub md5_checksum: String,
    #[serde(rename = "dataFileS3Key")]
    pub path: PathBuf,
    /// The user has unzipped it, so the checksum no longer applies.
    #[serde(skip)]
    pub is_unzipped: bool,
}

impl DataFile {
    /// Finds the file in a local copy, which need not have the prefix in S3. An unzipped file may keep its name.
    fn locate(&mut self, folder: &Path) {
        let zipped = folder.join(DATA).join(self.path.file_name().unwrap_or_default());
        let unzipped = zipped.with_extension("");
        self.path = if !zipped.exists() && unzipped.is_file() { unzipped } else { zipped };

        let mut first = [0];
        self.is_unzipped = File::open(&self.path).and_then(|mut file| file.read(&mut first)).is_ok()
            && first != [input::GZIP_FIRST_BYTE];
    }
}

impl Summary {
    /// Fails unless the export can be imported.
    fn read(folder: &Path) -> Result<Self, String> {
        let summary: Self = read(&folder.join(SUMMARY))?.pop().ok_or(format!("{SUMMARY} is empty"))?;
        match (summary.export_type.as_deref(), summary.output_format.as_str()) {
            (Some("INCREMENTAL_EXPORT"), _) => Err(INCREMENTAL.to_owned()),
            (_, "ION") => Err(ION.to_owned()),
            (_, JSON_FORMAT) => Ok(summary),
            (_, other) => Err(format!("the export has the format {other:?}, and not {JSON_FORMAT}")),
        }
    }
}

/// An export whose manifests agree with their checksums and with each other.
pub struct Manifest {
    pub folder: PathBuf,
    pub table: String,
    pub settings: Option<Dataset>,
    pub files: Vec<DataFile>,
}

impl Manifest {
    /// Reads the export in `folder`, or the only one below it.
    pub fn open(folder: &Path) -> Result<Self, String> {
        let folder = find(folder)?;
        let summary = Summary::read(&folder)?;
        let mut files: Vec<DataFile> = read(&folder.join(FILES))?;
        let listed = files.iter().map(|file| file.item_count).fold(0, u64::saturating_add);
        if listed != summary.item_count {
            return Err(format!("{SUMMARY} counts {} items, but {FILES} counts {listed}", summary.item_count));
        }
        for file in &mut files {
            file.locate(&folder);
        }

        let settings = folder.join(SETTINGS);
        let settings = if settings.exists() { read::<Value>(&settings)?.pop() } else { None };
        let settings = settings.map(|line| header::read(&line["export"])).transpose()?;
        let table = summary.table_arn.rsplit('/').next().unwrap_or_default().to_owned();
        Ok(Self { folder, table, settings, files })
    }
}

/// Whether a folder is an export or holds some, even unfinished ones.
pub fn is_in(folder: &Path) -> bool {
    [SUMMARY, FILES, ROOT, DATA].iter().any(|name| folder.join(name).exists())
        || exports_in(folder).is_ok_and(|exports| !exports.is_empty())
}

/// As [`is_in`], but a folder `data` alone is no sign.
pub fn is_export(folder: &Path) -> bool {
    [SUMMARY, ROOT].iter().any(|name| folder.join(name).exists())
}

pub fn not_found(folder: &Path) -> String {
    format!(
        "{} has no {ROOT}/*/{SUMMARY}, so it is no export or an unfinished one: give the folder of a whole export, or \
         the files",
        folder.display()
    )
}

/// The finished exports below a folder, the oldest first.
fn exports_in(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let root = if folder.join(ROOT).is_dir() { folder.join(ROOT) } else { folder.to_owned() };
    let entries = fs::read_dir(&root).map_err(|error| unreadable(&root, &error))?;
    let mut exports: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    exports.retain(|export| export.join(SUMMARY).exists());
    exports.sort();
    Ok(exports)
}

/// The export in `folder`, or the only one below it.
fn find(folder: &Path) -> Result<PathBuf, String> {
    if folder.join(SUMMARY).exists() {
        return Ok(folder.to_owned());
    }
    let exports = exports_in(folder)?;
    let newest = exports.last().ok_or_else(|| not_found(folder))?;
    if exports.len() == 1 {
        return Ok(newest.clone());
    }

    // If none can be imported, the caller reports why the newest can't.
    let Some(full) = exports.iter().rfind(|export| Summary::read(export).is_ok()) else {
        return Ok(newest.clone());
    };
    let several = format!("{} has {} exports: name one, such as {}", folder.display(), exports.len(), full.display());
    match Summary::read(newest) {
        Ok(_) => Err(several),
        Err(why) => Err(format!("{several}. It lacks the changes in the newest one, which can't be used: {why}")),
    }
}

/// The JSON objects in a file. DynamoDB calls its checksum `.md5`, and DynamoDB's manual calls it `.checksum`.
fn read<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>, String> {
    for checksum in ["md5", "checksum"].map(|ending| path.with_extension(ending)).iter().filter(|path| path.exists()) {
        verify(path, fs::read_to_string(checksum).map_err(|error| unreadable(checksum, &error))?.trim())?;
    }
    let mut objects = Vec::new();
    let add = |line, text: input::Text| {
        let object = text.and_then(|text| serde_json::from_slice(&text).map_err(|error| error.to_string()));
        let next = if object.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) };
        objects.push(object.map_err(|why| format!("{}, line {line}: {why}", path.display())));
        next
    };
    File::open(path)
        .and_then(|file| input::split(file, OBJECT_BYTES_MAX, add))
        .map_err(|error| unreadable(path, &error))?;
    objects.into_iter().collect()
}

/// Compares a file with its MD5, in base64 or hexadecimal digits.
pub fn verify(path: &Path, expected: &str) -> Result<(), String> {
    let found = File::open(path).and_then(md5_of).map_err(|error| unreadable(path, &error))?.finalize();
    if expected == STANDARD.encode(found) || expected.eq_ignore_ascii_case(&hex(&found)) {
        return Ok(());
    }
    Err(format!("{} does not match its checksum, so it is damaged or was changed: copy it again", path.display()))
}

pub fn unreadable(path: &Path, error: &io::Error) -> String {
    format!("can't read {}: {error}", input::name(path))
}
