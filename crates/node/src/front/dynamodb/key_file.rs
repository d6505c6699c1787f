//! Parses a file of access keys. It has the format of AWS's credentials file, with the rights beside each key:
//!
//! ```ini
//! [shop]
//! aws_access_key_id = shop-1
//! aws_secret_access_key = at-least-16-characters
//! read = orders, catalog-*
//! write = orders
//! read_units = 2000
//! ```
//!
//! The newer settings may also stand behind `#! `, as they do in Secrets that the operator has stored.
//!
//! An error names the line and never repeats any of it, because a secret may be in the wrong place.

use std::sync::Arc;

use dynamo_admission::{Caller, Rights, is_s3_folder};
use dynamo_dynamodb_server::signature::Secret;
use dynamo_text::ini::{self, LeadingSign, Line, unquoted};
use dynamo_tls::TOKEN_BYTES_MIN;

const ID: &str = "aws_access_key_id";
const SECRET: &str = "aws_secret_access_key";
const ID_BYTES_MAX: usize = 128;
/// That of a Kubernetes resource.
const NAME_BYTES_MAX: usize = 253;
/// The settings that may stand behind `#! `.
const COMMENTED_SETTINGS: [&str; 5] = ["name", "read_units", "write_units", "export_to", "import_from"];

/// One access key. It has no `Debug`, so its secret can't get into a log.
#[derive(Clone)]
pub(super) struct AccessKey {
    pub id: String,
    pub secret: Arc<Secret>,
    pub caller: Caller,
}

impl AccessKey {
    pub fn is_same_as(&self, other: &Self) -> bool {
        self.id == other.id && self.secret.expose() == other.secret.expose() && self.summary() == other.summary()
    }

    /// All but its secret, for the audit log.
    pub fn summary(&self) -> String {
        let Rights { cluster: _, read, write, manage, export_to, import_from } = &*self.caller.rights;
        let lists = [
            ("read", read),
            ("write", write),
            ("manage", manage),
            ("export_to", export_to),
            ("import_from", import_from),
        ];
        let mut summary = format!("{} id={}", self.caller.name(), self.id);
        for (name, list) in lists {
            if !list.is_empty() {
                summary += &format!(" {name}={}", list.join(","));
            }
        }
        for (name, units) in [("read_units", self.caller.read_units), ("write_units", self.caller.write_units)] {
            if let Some(units) = units {
                summary += &format!(" {name}={units}");
            }
        }
        summary
    }
}

/// Without access keys, the id is the caller's own text.
pub(super) fn caller_of(id: &str, rights: Arc<Rights>) -> Caller {
    Caller::new(["key:", &id[..id.floor_char_boundary(ID_BYTES_MAX)]].concat(), rights)
}

/// The keys of a file. It may have none.
pub(super) fn parse(text: &str) -> Result<Vec<AccessKey>, String> {
    let mut text = text.to_owned();
    for name in COMMENTED_SETTINGS {
        text = text.replace(&format!("\n#! {name} = "), &format!("\n{name} = "));
    }

    let mut sections: Vec<Section> = Vec::new();
    for (number, line) in ini::lines(&text, LeadingSign::Comment) {
        let is_heading = matches!(line, Line::Section(_));
        // The first key needs no heading.
        if is_heading || sections.is_empty() {
            sections.push(Section { line: number, ..Section::default() });
        }
        if !is_heading {
            let section = sections.last_mut().expect("the first line begins a section");
            section.set(line).map_err(|why| format!("line {number}: {why}"))?;
        }
    }
    sections.into_iter().map(Section::into_key).collect()
}

/// The settings of one key, while they are read.
#[derive(Default)]
struct Section {
    line: usize,
    id: Option<String>,
    secret: Option<String>,
    /// What metrics, limits and the audit log know the key by, instead of its id.
    name: Option<String>,
    read: Vec<String>,
    write: Vec<String>,
    manage: Vec<String>,
    export_to: Vec<String>,
    import_from: Vec<String>,
    read_units: Option<u64>,
    write_units: Option<u64>,
}

impl Section {
    fn set(&mut self, line: Line<'_>) -> Result<(), String> {
        let Line::Setting(name, value) = line else { return Err("expected `name = value` or `[section]`".into()) };
        // A new setting also belongs into the error below, and into `AccessKey::summary`, which detects changed keys.
        match name.to_ascii_lowercase().as_str() {
            ID if self.id.is_none() => self.id = Some(parse_id(unquoted(value))?),
            SECRET if self.secret.is_none() => self.secret = Some(parse_secret(unquoted(value))?),
            ID | SECRET => return Err("a section has one key: begin another `[section]` for the next one".into()),
            "name" => self.name = Some(parse_caller_name(unquoted(value))?),
            "read" => self.read.extend(parse_tables(value)?),
            "write" => self.write.extend(parse_tables(value)?),
            "manage" => self.manage.extend(parse_tables(value)?),
            "export_to" => self.export_to.extend(parse_folders(value)?),
            "import_from" => self.import_from.extend(parse_folders(value)?),
            "read_units" => self.read_units = Some(parse_units(unquoted(value))?),
            "write_units" => self.write_units = Some(parse_units(unquoted(value))?),
            _ => {
                return Err(format!(
                    "unknown setting: expected {ID}, {SECRET}, name, read, write, manage, export_to, import_from, \
                     read_units or write_units"
                ));
            }
        }
        Ok(())
    }

    fn into_key(self) -> Result<AccessKey, String> {
        let Self { line, id, secret, name, read, write, manage, export_to, import_from, read_units, write_units } =
            self;
        let lacks = |name| format!("line {line}: the section that begins here has no {name}");
        let id = id.ok_or_else(|| lacks(ID))?;
        let secret = secret.ok_or_else(|| lacks(SECRET))?;
        let rights = Arc::new(Rights { read, write, manage, export_to, import_from, cluster: Vec::new() });
        let mut caller = Caller::new(["key:", name.as_ref().unwrap_or(&id)].concat(), rights);
        caller.read_units = read_units;
        caller.write_units = write_units;
        Ok(AccessKey { id, secret: Arc::new(Secret::new(secret)), caller })
    }
}

fn is_name(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte))
}

fn parse_id(value: &str) -> Result<String, String> {
    if !(1..=ID_BYTES_MAX).contains(&value.len()) || !is_name(value) {
        return Err("a key's id has 1 to 128 ASCII letters, digits, `_`, `.` and `-`".into());
    }
    Ok(value.to_owned())
}

fn parse_caller_name(value: &str) -> Result<String, String> {
    if !(1..=NAME_BYTES_MAX).contains(&value.len()) || !is_name(value) {
        return Err("a key's name has 1 to 253 ASCII letters, digits, `_`, `.` and `-`".into());
    }
    Ok(value.to_owned())
}

fn parse_secret(value: &str) -> Result<String, String> {
    if value.len() < TOKEN_BYTES_MIN || !value.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(format!(
            "a secret has at least {TOKEN_BYTES_MIN} ASCII characters and no blanks: make one with `openssl rand \
             -base64 30`"
        ));
    }
    Ok(value.to_owned())
}

fn parse_units(value: &str) -> Result<u64, String> {
    let why = "a limit is a whole number of units a second, from 1 to 1000000000. Leave the line out for no limit";
    value.parse().ok().filter(|units| (1..=1_000_000_000).contains(units)).ok_or_else(|| why.into())
}

fn split_list(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(|name| name.trim().trim_matches(['"', '\''])).filter(|name| !name.is_empty())
}

fn parse_folders(value: &str) -> Result<Vec<String>, String> {
    if !split_list(value).all(is_s3_folder) {
        return Err("expected folders such as s3://BUCKET/FOLDER, with commas between them".into());
    }
    Ok(split_list(value).map(str::to_owned).collect())
}

/// Blanks do not separate names: the slip `catalog- *` would give a right to all tables.
fn parse_tables(value: &str) -> Result<Vec<String>, String> {
    let is_pattern = |name: &str| is_name(name.strip_suffix('*').unwrap_or(name));
    if !split_list(value).all(is_pattern) {
        let why = "expected table names with commas between them. A name has ASCII letters, digits, `_`, `.` and `-`, \
                   and may end with `*`";
        return Err(why.into());
    }
    Ok(split_list(value).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "[shop]\naws_access_key_id = one\naws_secret_access_key = hunter2#hunter2/+:=\nread = a, b*\n\
        write_units = 70\n";

    #[test]
    fn a_file_is_read_as_people_type_it() {
        for text in [
            FILE.to_owned(),
            FILE.replace('\n', "\r\n\r\n\t"),
            FILE.replace('\n', "\r"),
            FILE.replace('\n', " # why\n; more\n"),
            FILE.replace(" = ", ":\u{a0}"),
            FILE.replace("[shop]\n", "").replace(" = ", "=\"").replace('\n', "\"\n").replace("aws", "AWS"),
        ] {
            let [key] = &parse(&text).unwrap()[..] else { panic!("{text}") };
            assert_eq!((key.id.as_str(), key.secret.expose()), ("one", "hunter2#hunter2/+:="), "{text}");
            assert!(key.caller.rights.read == ["a", "b*"] && key.caller.rights.write.is_empty(), "{text}");
            assert_eq!((key.caller.read_units, key.caller.write_units), (None, Some(70)), "{text}");
        }
        assert!(parse(&format!("{FILE}\u{feff}{FILE}")).is_err(), "only a file begins with a byte order mark");
        let named =
            parse(&format!("{FILE}#! name = shop\n#! read_units = 5\n#! write = a\n")).unwrap().remove(0).caller;
        assert_eq!((&**named.name(), named.rights.write.len()), ("key:shop", 0));
        assert_eq!((named.read_units, named.write_units), (Some(5), Some(70)));
        assert!(parse("# revoked\n").unwrap().is_empty());
    }

    #[test]
    fn a_mistake_is_named_by_its_line_and_never_repeated() {
        for (right, wrong, line) in [
            ("aws_access_key_id = one", "", 1),
            ("one", "hunter2/", 2),
            ("aws_secret_access_key = ", "", 3),
            ("#", " #", 3),
            ("read", "aws_access_key_id", 4),
            ("b*", "b *", 4),
            ("b*", "*b", 4),
            ("70", "0", 5),
            ("70", "7,000", 5),
        ] {
            let error = parse(&FILE.replace(right, wrong)).err().unwrap();
            assert!(error.starts_with(&format!("line {line}: ")) && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn any_text_is_read_or_refused() {
        dynamo_test_support::fuzz::with_random_bytes(5_000, |bytes| {
            let (start, end) = FILE.split_at(bytes.len() % FILE.len());
            let _ = parse(&format!("{start}{}{end}", String::from_utf8_lossy(bytes)));
        });
    }
}
