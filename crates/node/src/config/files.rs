//! Reads the configuration file, and expands `~` in its paths.

use std::{
    fs,
    path::{Path, PathBuf},
};

use super::Config;

/// The text of a configuration file: UTF-8, or UTF-16 with a byte order mark.
///
/// # Errors
/// The file can't be read or is not text. The error names the file.
pub fn read(path: &Path) -> Result<String, String> {
    let failed = |why: String| format!("the configuration file {} can't be read: {why}", path.display());
    let bytes = fs::read(path).map_err(|error| failed(error.to_string()))?;
    dynamo_text::decode(bytes).map_err(|error| failed(error.to_string()))
}

impl Config {
    /// Expands a leading `~` in paths to the home folder, as a shell does. An existing folder named `~` takes
    /// precedence, because earlier versions created one. Returns a sentence for the log about each such path.
    pub fn expand_home(&mut self, home: Option<&Path>) -> Vec<String> {
        let tls = &mut self.tls;
        let dynamodb = &mut self.dynamodb;
        let optional = [
            ("tls.certificate_file", &mut tls.certificate_file),
            ("tls.key_file", &mut tls.key_file),
            ("tls.trust_file", &mut tls.trust_file),
            ("tls.tokens_dir", &mut tls.tokens_dir),
            ("tls.signer_trust_file", &mut tls.signer_trust_file),
            ("tls.signer_token_file", &mut tls.signer_token_file),
            ("dynamodb.keys_dir", &mut dynamodb.keys_dir),
            ("dynamodb.certificate_file", &mut dynamodb.certificate_file),
            ("dynamodb.key_file", &mut dynamodb.key_file),
        ];
        let given = optional.into_iter().filter_map(|(key, path)| Some((key, path.as_mut()?)));
        let paths = [("node.data_dir", &mut self.node.data_dir)].into_iter().chain(given);
        paths.filter_map(|(key, path)| Some(format!("{key}: {}", expand(path, home)?))).collect()
    }
}

/// Expands one path and describes the result. Returns `None` if the path does not begin with `~`.
fn expand(path: &mut PathBuf, home: Option<&Path>) -> Option<String> {
    let given = path.display().to_string();
    let rest = path.strip_prefix("~").ok()?;
    let advice = "write the whole path";
    if path.exists() {
        return Some(format!("{given} is in a folder that is named ~, and not in the home folder; {advice}"));
    }
    let Some(home) = home.filter(|home| home.is_absolute()) else {
        return Some(format!("no home folder is known, so {given} is taken for a folder that is named ~; {advice}"));
    };
    *path = home.join(rest);
    Some(format!("{given} is taken for {}; {advice}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tilde_is_the_home_folder_unless_a_folder_is_named_so() {
        let home = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        assert!(config.expand_home(Some(home.path())).is_empty());
        config.node.data_dir = "~/data".into();
        config.tls.trust_file = Some("~/ca.pem".into());
        config.tls.key_file = Some("a/~/b".into());
        assert!(config.expand_home(None)[0].contains("no home folder is known"));
        assert_eq!(config.node.data_dir, Path::new("~/data"));
        let notes = config.expand_home(Some(home.path()));
        assert!(notes.len() == 2 && notes[0].starts_with("node.data_dir: ~/data is taken for"), "{notes:?}");
        assert_eq!(config.node.data_dir, home.path().join("data"));
        assert_eq!(config.tls.trust_file, Some(home.path().join("ca.pem")));
        assert_eq!(config.tls.key_file, Some("a/~/b".into()));
    }

    #[test]
    fn a_file_is_read_as_editors_save_it() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("node.yaml");
        let text = "node: {name: a}\r\n";
        let utf_16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.into(), format!("\u{feff}{text}").into_bytes(), utf_16] {
            fs::write(&file, bytes).unwrap();
            assert_eq!(read(&file).unwrap(), text);
        }
        fs::write(&file, b"\x1F\x8B\x08\0").unwrap();
        let error = read(&file).unwrap_err();
        assert!(error.contains("node.yaml can't be read") && error.contains("line 1 is not valid UTF-8"), "{error}");
    }
}
