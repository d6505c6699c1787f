//! The settings that AWS's tools share: environment variables, and a profile in `~/.aws/config` and
//! `~/.aws/credentials`. This module only reads them, and makes no connection.

use std::{collections::BTreeMap, path::PathBuf};

use dynamo_text::ini::{self, LeadingSign, Line, unquoted};

use super::{Error, credentials::read_text, variable};

/// The settings of a section. Their names are in capitals, and a nested one is called like `DYNAMODB.ENDPOINT_URL`.
pub type Settings = BTreeMap<String, String>;

/// A profile, as both files had it when it was read.
pub struct AwsProfile {
    pub(super) name: String,
    pub(super) chosen_by: ChosenBy,
    pub(super) settings: Settings,
    /// The section that the setting `services` names.
    services: Settings,
    /// A pipe can be read only once.
    pub(super) is_from_pipe: bool,
}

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

impl AwsProfile {
    /// Reads the `given` profile, or else `AWS_PROFILE`, or else `default`. A missing profile has no settings.
    pub fn read(given: Option<&str>) -> Result<Self, Error> {
        let (name, chosen_by) = match (given, variable("AWS_PROFILE")) {
            (Some(name), _) => (name.to_owned(), ChosenBy::Flag),
            (None, Some(name)) => (name, ChosenBy::Variable),
            (None, None) => ("default".to_owned(), ChosenBy::Default),
        };
        let mut profile =
            Self { name, chosen_by, settings: Settings::new(), services: Settings::new(), is_from_pipe: false };
        for (name, usual) in [("AWS_CONFIG_FILE", ".aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")] {
            let path = variable(name).map(PathBuf::from).or_else(|| Some(std::env::home_dir()?.join(usual)));
            let Some(path) = path.filter(|path| path.exists()) else { continue };
            let text = read_text(&path)?;
            profile.is_from_pipe |= !path.is_file() && !text.is_empty();
            profile.add(&text);
        }
        Ok(profile)
    }

    fn add(&mut self, file: &str) {
        let mut sections = sections(file);
        let own = sections.remove(self.name.as_str()).or_else(|| sections.remove(""));
        self.settings.extend(own.unwrap_or_default());
        if let Some(name) = self.settings.get("SERVICES") {
            self.services.extend(sections.remove(format!("services {name}").as_str()).unwrap_or_default());
        }
    }

    /// The `given` region, or else that of the environment, or else the profile's, or else `us-east-1`.
    pub fn region(&self, given: Option<&str>) -> Result<String, Error> {
        let region = given.map(str::to_owned).or_else(|| variable("AWS_REGION").or(variable("AWS_DEFAULT_REGION")));
        let region = region.or(self.settings.get("REGION").cloned()).unwrap_or_else(|| "us-east-1".to_owned());
        if region.is_empty() || !region.chars().all(|sign| sign.is_ascii_alphanumeric() || "-_".contains(sign)) {
            return Err(Error::refused(format!("{region:?} is no region. Give a name like eu-west-1")));
        }
        Ok(region)
    }

    /// Whether a switch such as `USE_FIPS_ENDPOINT` is on. Its variable, which begins with `AWS_`, comes first.
    pub fn is_on(&self, switch: &str) -> bool {
        let value = variable(&format!("AWS_{switch}")).or_else(|| self.settings.get(switch).cloned());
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
        let url = self.services.get(&format!("{service}.ENDPOINT_URL")).or(self.settings.get("ENDPOINT_URL"))?;
        Some(ConfiguredEndpoint { url: url.clone(), origin: format!("endpoint_url of the profile {}", self.name) })
    }
}

/// The sections of a file. Lines above the first header are the section "", so a file of shell variables works, too.
pub fn sections(text: &str) -> BTreeMap<&str, Settings> {
    /// A setting without a value, such as `s3 =`. It owns the following lines that are indented further.
    struct Parent {
        name: String,
        indent: usize,
    }

    let indents =
        Vec::from_iter(text.lines().flat_map(|line| line.split('\r')).map(|line| line.len() - line.trim_start().len()));
    let mut sections = BTreeMap::<_, Settings>::new();
    let mut section = "";
    let mut parent = None::<Parent>;
    for (number, line) in ini::lines(text, LeadingSign::Value) {
        match line {
            Line::Section(name) => {
                section = unquoted(name.trim_start_matches("profile ").trim());
                parent = None;
            }
            Line::Setting(name, value) => {
                let indent = indents[number - 1];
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
                sections.entry(section).or_default().insert(name, value.to_owned());
            }
            Line::Other => {}
        }
    }
    sections
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profile(file: &str) -> AwsProfile {
        let mut profile = AwsProfile {
            name: "work".to_owned(),
            chosen_by: ChosenBy::Flag,
            settings: Settings::new(),
            services: Settings::new(),
            is_from_pipe: false,
        };
        profile.add(file);
        profile
    }

    #[test]
    fn a_switch_for_s3_is_not_one_for_all_services() {
        let profile = profile("[profile work]\r\ns3 =\r\n  use_dualstack_endpoint = true\r\nuse_fips_endpoint = True");
        assert!(profile.is_on("USE_FIPS_ENDPOINT"));
        assert!(!profile.is_on("USE_DUALSTACK_ENDPOINT"));
    }

    #[test]
    fn configured_endpoints_can_be_switched_off() {
        let profile = profile("[profile work]\nendpoint_url = http://db\nignore_configured_endpoint_urls = true");
        assert!(profile.endpoint("DYNAMODB").is_none());
    }
}
