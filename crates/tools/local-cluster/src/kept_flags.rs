//! The flags that a local cluster keeps from start to start, in DIR/flags.yaml. Without them, a start that lacks
//! `--set dynamodb.keys_dir` would open all tables.
//!
//! Unlike the [settings](super::settings), a later start may change them. `--durability` and `--zone-delay` are not
//! among them: each start without these flags is durable and fast.

use std::{fs, io, path::Path};

use dynamo_files::{Readers, write_atomically};
use dynamo_terminal::failure::Failure;
use serde::{Deserialize, Serialize};
use serde_yaml::Value;

use crate::{layout::Layout, settings::Settings};

/// The keys of the section `dynamodb` that protect the API.
const PROTECTING: [&str; 3] = ["keys_dir", "certificate_file", "key_file"];

/// The contents of `flags.yaml`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeptFlags {
    /// The cluster's `--port`, which the other ports were chosen for.
    pub port: u16,
    /// `--api-port`
    pub api_port: Option<u16>,
    /// `--dynamodb-port`
    pub dynamodb_port: Option<u16>,
    /// `--allow-origin`
    pub allowed_origins: Vec<String>,
    /// `--set`: `section.key=value`
    pub sets: Vec<String>,
    /// `--region`
    pub region: Option<String>,
    /// `--link`: the other regions with their directories. They are replaced together with `region`.
    pub links: Vec<(String, String)>,
}

impl KeptFlags {
    /// Reads those of the last start.
    ///
    /// # Errors
    /// The file can't be read.
    pub fn open(layout: &Layout, settings: &Settings) -> Result<Self, Failure> {
        let path = layout.flags_file();
        let unreadable = |why: String| {
            Failure::usage(format!(
                "{} can't be read: {why}. Nothing was started. Put it right, or give all flags again with \
                 --forget-flags",
                path.display()
            ))
        };
        let kept: Self = match fs::read(&path) {
            Ok(bytes) => {
                let text = String::from_utf8(bytes).map_err(|error| unreadable(error.to_string()))?;
                serde_yaml::from_str(&text).map_err(|error| unreadable(error.to_string()))?
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let found = Self::of_earlier_release(layout, settings);
                // This start overwrites the nodes' configuration, even if it fails.
                found.save(layout)?;
                found
            }
            Err(error) => return Err(unreadable(error.to_string())),
        };
        if kept.port == settings.port {
            return Ok(kept);
        }
        // A copy of the directory runs beside the original. It must take neither its ports nor its place as a region.
        Ok(Self { allowed_origins: kept.allowed_origins, sets: kept.sets, ..Self::default() })
    }

    /// Releases up to 0.5 kept no flags. The configuration that they have left tells how the API was protected.
    fn of_earlier_release(layout: &Layout, settings: &Settings) -> Self {
        let configs = settings.present(layout).into_iter().filter_map(|plan| fs::read_to_string(plan.config()).ok());
        let config: Value = configs.filter_map(|text| serde_yaml::from_str(&text).ok()).next().unwrap_or_default();
        let set = |key: &&str| {
            let path = config["dynamodb"][key].as_str().filter(|path| Path::new(path) != layout.access_keys_dir())?;
            Some(anchored(&format!("dynamodb.{key}={}", serde_json::json!(path))))
        };
        Self { sets: PROTECTING.iter().filter_map(set).collect(), ..Self::default() }
    }

    /// Lays the flags of this start over the kept ones.
    pub fn with(self, given: Self) -> Self {
        let is_replaced = |kept: &String| {
            let kept = format!("{}.", key_of(kept));
            given.sets.iter().any(|set| kept.starts_with(&format!("{}.", key_of(set))))
        };
        let mut sets = self.sets;
        sets.retain(|kept| !is_replaced(kept));
        sets.extend(given.sets.iter().map(|set| anchored(set)));
        let links = if given.region.is_some() { given.links.iter().map(anchored_link).collect() } else { self.links };
        Self {
            port: given.port,
            api_port: given.api_port.or(self.api_port),
            dynamodb_port: given.dynamodb_port.or(self.dynamodb_port),
            allowed_origins: if given.allowed_origins.is_empty() {
                self.allowed_origins
            } else {
                given.allowed_origins
            },
            sets,
            region: given.region.or(self.region),
            links,
        }
    }

    /// The flags that are in force though they were not given. The values of `--set` may be secrets, and are left out.
    pub fn beyond(&self, given: &Self) -> Vec<String> {
        let mut flags = Vec::new();
        if let (Some(port), None) = (self.api_port, given.api_port) {
            flags.push(format!("--api-port {port}"));
        }
        if let (Some(port), None) = (self.dynamodb_port, given.dynamodb_port) {
            flags.push(format!("--dynamodb-port {port}"));
        }
        if given.allowed_origins.is_empty() {
            flags.extend(self.allowed_origins.iter().map(|origin| format!("--allow-origin {origin}")));
        }
        let kept_sets = &self.sets[..self.sets.len() - given.sets.len()];
        flags.extend(kept_sets.iter().map(|set| format!("--set {}", key_of(set))));
        if let (Some(region), None) = (&self.region, &given.region) {
            flags.push(format!("--region {region}"));
            flags.extend(self.links.iter().map(|(name, dir)| format!("--link {name}={dir}")));
        }
        flags
    }

    /// Saves them durably. Call it once nodes have started with them, so that no mistake is kept.
    ///
    /// # Errors
    /// They can't be written. The old ones stay.
    pub fn save(&self, layout: &Layout) -> Result<(), Failure> {
        let path = layout.flags_file();
        let text = serde_yaml::to_string(self).expect("plain data can be written");
        write_atomically(&path, text.as_bytes(), Readers::Owner)
            .map_err(|error| Failure::file(format!("can't write {}", path.display()), &error))
    }
}

fn key_of(set: &str) -> &str {
    set.split_once('=').map_or(set, |(key, _)| key)
}

/// Makes a relative path absolute, because the next start may have another working directory.
fn anchored(set: &str) -> String {
    let absolute = || {
        let (key, value) = set.split_once('=').filter(|(key, _)| key.ends_with("_dir") || key.ends_with("_file"))?;
        let value: Value = serde_yaml::from_str(value).ok()?;
        // The nodes expand `~` themselves.
        let path = std::path::absolute(value.as_str().filter(|path| !path.starts_with('~'))?).ok()?;
        Some(format!("{key}={}", serde_json::json!(path.to_str()?)))
    };
    absolute().unwrap_or_else(|| set.to_owned())
}

fn anchored_link((region, dir): &(String, String)) -> (String, String) {
    (region.clone(), std::path::absolute(dir).map_or_else(|_| dir.clone(), |dir| dir.display().to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::GivenFlags;

    fn sets(sets: &[&str]) -> KeptFlags {
        KeptFlags { sets: sets.iter().map(|&set| set.to_owned()).collect(), ..KeptFlags::default() }
    }

    #[test]
    fn a_given_flag_replaces_only_the_kept_one_of_its_key() {
        let kept = KeptFlags { api_port: Some(8000), ..sets(&["a.b=1", "a.bc=2", "d.e=3", "f.g=secret"]) };
        let given = sets(&["a.b=4", "d={}"]);
        let flags = kept.with(given.clone());
        assert_eq!(flags.sets, ["a.bc=2", "f.g=secret", "a.b=4", "d={}"]);
        assert_eq!(flags.beyond(&given), ["--api-port 8000", "--set a.bc", "--set f.g"]);
    }

    #[test]
    fn a_relative_path_is_kept_as_an_absolute_one() {
        let here = std::env::current_dir().unwrap();
        assert_eq!(anchored("dynamodb.keys_dir=keys"), format!("dynamodb.keys_dir={:?}", here.join("keys")));
        for set in ["dynamodb.keys_dir=~/keys", "dynamodb.keys_dir=null", "log.level=info", "keys_dir"] {
            assert_eq!(anchored(set), set);
        }
    }

    #[test]
    fn a_region_stays_one_until_another_start_names_its_links() {
        let region = |links: &[(&str, &str)]| KeptFlags {
            region: Some("eu".to_owned()),
            links: links.iter().map(|&(name, dir)| (name.to_owned(), dir.to_owned())).collect(),
            ..KeptFlags::default()
        };
        let kept = KeptFlags::default().with(region(&[("us", "us")])).with(KeptFlags::default());
        let link = format!("--link us={}", std::env::current_dir().unwrap().join("us").display());
        assert_eq!(kept.beyond(&KeptFlags::default()), ["--region eu", &link]);
        assert_eq!(kept.with(region(&[])), region(&[]));
    }

    #[test]
    fn a_copy_on_another_port_keeps_no_port_and_is_no_region() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path()).unwrap();
        let settings = Settings::open(&layout, &GivenFlags::default()).unwrap();
        let region = Some("eu".to_owned());
        let kept = KeptFlags { port: settings.port, api_port: Some(8000), region, ..sets(&["a.b=1"]) };
        kept.save(&layout).unwrap();
        assert_eq!(KeptFlags::open(&layout, &settings).unwrap(), kept);
        let moved = Settings { port: settings.port + 100, ..settings };
        assert_eq!(KeptFlags::open(&layout, &moved).unwrap(), sets(&["a.b=1"]));
    }
}
