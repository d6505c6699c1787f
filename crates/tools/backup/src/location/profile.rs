//! The settings that AWS's tools share: environment variables, and a profile in `~/.aws/config` and
//! `~/.aws/credentials`. This module only reads them, and makes no connection.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use dynamo_text::ini::{self, LeadingSign, Line, unquoted};

use super::{Error, credentials::read_text, s3::is_region, variable};

/// The profile that is used if the user names none.
pub const DEFAULT: &str = "default";

/// The settings of a section. Their names are in capitals, and a nested one is called like `DYNAMODB.ENDPOINT_URL`.
pub type Settings = BTreeMap<String, String>;
/// The sections of a file, by their names. That of a profile has no `profile` in front.
pub type Sections = BTreeMap<String, Settings>;

/// A profile, as both files had it when it was read.
pub struct AwsProfile {
    pub(super) name: String,
    pub(super) chosen_by: ChosenBy,
    /// The settings of both files. Those of the credentials file win.
    pub(super) settings: Settings,
    files: Arc<Files>,
}

/// Both files, with all their profiles.
#[derive(Default)]
struct Files {
    config: Sections,
    credentials: Sections,
    /// A pipe can be read only once.
    has_pipe: bool,
}

/// What has named a profile.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChosenBy {
    Flag,
    Variable,
    Default,
}

/// An endpoint that replaces AWS's own.
pub struct ConfiguredEndpoint {
    /// It is not checked yet.
    pub url: String,
    /// The variable or the profile that has it, for messages.
    pub origin: String,
}

impl Files {
    fn read() -> Result<Self, Error> {
        let mut files = Self::default();
        files.config = files.read_one("AWS_CONFIG_FILE", ".aws/config")?;
        files.credentials = files.read_one("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")?;
        Ok(files)
    }

    /// Reads the file that a variable names, or else the usual one. A missing file has no sections.
    fn read_one(&mut self, variable_name: &str, below_home: &str) -> Result<Sections, Error> {
        let path = variable(variable_name).map(PathBuf::from).or_else(|| Some(std::env::home_dir()?.join(below_home)));
        let Some(path) = path.filter(|path| path.exists()) else { return Ok(Sections::new()) };
        let text = read_text(&path)?;
        // `/dev/null` is no regular file either, but can be read again.
        self.has_pipe |= !path.is_file() && !text.is_empty();
        Ok(sections(&text))
    }
}

impl AwsProfile {
    /// Reads the `given` profile, or else that of the environment, or else `default`. A missing one has no settings.
    pub fn read(given: Option<&str>) -> Result<Self, Error> {
        let (name, chosen_by) = match (given, name_in_environment()) {
            (Some(name), _) => (name.to_owned(), ChosenBy::Flag),
            (None, Some(name)) => (name, ChosenBy::Variable),
            (None, None) => (DEFAULT.to_owned(), ChosenBy::Default),
        };
        Ok(Self::new(name, chosen_by, Arc::new(Files::read()?)))
    }

    fn new(name: String, chosen_by: ChosenBy, files: Arc<Files>) -> Self {
        let mut settings = settings_of(&files.config, &name).cloned().unwrap_or_default();
        settings.extend(settings_of(&files.credentials, &name).cloned().unwrap_or_default());
        Self { name, chosen_by, settings, files }
    }

    /// Another profile of the same files.
    pub(super) fn sibling(&self, name: &str) -> Self {
        Self::new(name.to_owned(), self.chosen_by, self.files.clone())
    }

    pub(super) fn get(&self, setting: &str) -> Option<String> {
        self.settings.get(setting).cloned()
    }

    pub(super) fn has(&self, setting: &str) -> bool {
        self.settings.contains_key(setting)
    }

    /// The part of the settings that the credentials file has.
    pub(super) fn in_credentials_file(&self) -> Option<&Settings> {
        settings_of(&self.files.credentials, &self.name)
    }

    /// A section of the config file that is no profile, such as `[services local]`.
    pub(super) fn section(&self, kind: &str, name: &str) -> Option<&Settings> {
        self.files.config.get(&format!("{kind} {name}"))
    }

    pub(super) fn is_from_pipe(&self) -> bool {
        self.files.has_pipe
    }

    /// The `given` region, or else that of the environment, or else the profile's, or else `us-east-1`.
    pub fn region(&self, given: Option<&str>) -> Result<String, Error> {
        let region = given.map(str::to_owned).or_else(|| variable("AWS_REGION").or(variable("AWS_DEFAULT_REGION")));
        let region = region.or_else(|| self.get("REGION")).unwrap_or_else(|| "us-east-1".to_owned());
        if !is_region(&region) {
            return Err(Error::refused(format!("{region:?} is no region. Give a name like eu-west-1")));
        }
        Ok(region)
    }

    /// Whether a switch such as `USE_FIPS_ENDPOINT` is on. Its variable, which begins with `AWS_`, comes first.
    pub fn is_on(&self, switch: &str) -> bool {
        let value = variable(&format!("AWS_{switch}")).or_else(|| self.get(switch));
        value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The endpoint of a service such as `DYNAMODB_STREAMS`. Variables come before the profile. Within each, the
    /// service's own setting comes before the one for all services.
    pub fn endpoint(&self, service: &str) -> Option<ConfiguredEndpoint> {
        if self.is_on("IGNORE_CONFIGURED_ENDPOINT_URLS") {
            return None;
        }
        for origin in [format!("AWS_ENDPOINT_URL_{service}"), "AWS_ENDPOINT_URL".to_owned()] {
            if let Some(url) = variable(&origin) {
                return Some(ConfiguredEndpoint { url, origin });
            }
        }
        let services = self.settings.get("SERVICES").and_then(|name| self.section("services", name));
        let of_service = services.and_then(|services| services.get(&format!("{service}.ENDPOINT_URL")));
        let url = of_service.or_else(|| self.settings.get("ENDPOINT_URL"))?;
        Some(ConfiguredEndpoint { url: url.clone(), origin: format!("endpoint_url of the profile {}", self.name) })
    }
}

/// If both variables are set, version 2 of the AWS CLI takes `AWS_PROFILE`.
pub fn name_in_environment() -> Option<String> {
    variable("AWS_PROFILE").or_else(|| variable("AWS_DEFAULT_PROFILE"))
}

/// The section of a profile. The lines above the first header stand in for it, so a file of shell variables works, too.
pub fn settings_of<'a>(sections: &'a Sections, profile: &str) -> Option<&'a Settings> {
    sections.get(profile).or_else(|| sections.get(""))
}

/// The sections of a file. Lines above the first header are the section "".
pub fn sections(text: &str) -> Sections {
    /// A setting without a value, such as `s3 =`. It owns the following lines that are indented further.
    struct Parent {
        name: String,
        indent: usize,
    }

    let raw_lines = Vec::from_iter(ini::raw_lines(text));
    let mut sections = Sections::new();
    let mut section = "";
    let mut parent = None::<Parent>;
    for (number, line) in ini::lines(text, LeadingSign::Value) {
        let raw_line = raw_lines[number - 1];
        match line {
            Line::Section(name) => {
                section = unquoted(name.trim_start_matches("profile ").trim());
                parent = None;
            }
            Line::Setting(name, value) => {
                let indent = raw_line.len() - raw_line.trim_start().len();
                let mut name = name.trim_start_matches("export ").trim().to_ascii_uppercase();
                parent.take_if(|parent| indent <= parent.indent);
                if let Some(parent) = &parent {
                    name = format!("{}.{name}", parent.name);
                } else if value.is_empty() && !name.starts_with("AWS_") {
                    parent = Some(Parent { name, indent });
                    continue;
                }
                // A command line may begin and end with quoted words.
                let value = if name == "CREDENTIAL_PROCESS" { value } else { unquoted(value) };
                sections.entry(section.to_owned()).or_default().insert(name, value.to_owned());
            }
            // The keys below a damaged header must not replace those of the profile above it.
            Line::Other if raw_line.contains('[') => section = raw_line,
            Line::Other => {}
        }
    }
    sections
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profile(file: &str) -> AwsProfile {
        let files = Files { config: sections(file), ..Files::default() };
        AwsProfile::new("work".to_owned(), ChosenBy::Flag, Arc::new(files))
    }

    #[test]
    fn a_switch_for_s3_is_not_one_for_all_services() {
        let profile = profile("[profile work]\r\ns3 =\r\n  use_dualstack_endpoint = true\r\nuse_fips_endpoint = True");
        assert!(profile.is_on("USE_FIPS_ENDPOINT"));
        assert!(!profile.is_on("USE_DUALSTACK_ENDPOINT"));
    }

    #[test]
    fn a_damaged_header_ends_the_profile_above_it() {
        let profile = profile("[work]\nregion = ours\n\u{feff}[other]\nregion = theirs\n");
        assert_eq!(profile.get("REGION").unwrap(), "ours");
    }

    #[test]
    fn configured_endpoints_can_be_switched_off() {
        let profile = profile("[profile work]\nendpoint_url = http://db\nignore_configured_endpoint_urls = true");
        assert!(profile.endpoint("DYNAMODB").is_none());
    }
}
