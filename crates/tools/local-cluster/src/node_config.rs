//! Makes the configuration file of a local cluster's node, from the directory's settings and the flags of this start.

use dynamo_node::cgroup_limits::Machine;
use dynamo_node_launcher::{ClusterPlan, NodePlan};
use dynamo_terminal::failure::Failure;
use serde_json::json;
use serde_yaml::{Mapping, Value};

use crate::{
    access_key,
    authority::Authority,
    layout::{Layout, address},
    settings::Settings,
};

/// Settings of the nodes that may differ from start to start.
#[derive(Debug, Clone, Default)]
pub struct Flags {
    /// `--durability`
    pub durability: String,
    /// `--dynamodb-port`
    pub dynamodb_port: Option<u16>,
    /// The address of the balancer.
    pub balancer: String,
    /// `--allow-origin`
    pub allowed_origins: Vec<String>,
    /// `--set`: `section.key=value`
    pub sets: Vec<String>,
}

/// The configuration of one node. With TLS, this also writes the node's certificate, and the access key.
///
/// # Errors
/// A `--set` has the wrong form, or the certificates or the access key can't be created.
pub(crate) fn node_yaml(
    settings: &Settings,
    layout: &Layout,
    plan: &NodePlan,
    dynamodb_port: u16,
    flags: &Flags,
) -> Result<String, Failure> {
    let present = settings.present(layout);
    let mut config = plan.base_config(&ClusterPlan {
        name: &settings.name,
        replication: settings.replication,
        founders: &settings.founders(layout),
        seeds: present.iter().filter(|other| other.id != plan.id).map(NodePlan::peer).collect(),
    });
    config["cluster"]["secret"] = json!(settings.secret);
    config["cluster"]["partitions"] = json!(settings.partitions);
    config["cluster"]["founded_as"] = json!(settings.founded_as);
    // A local cluster stands in for AWS, so its tables show the encryption that a tool has asked for.
    config["dynamodb"] = json!({
        "listen": address(dynamodb_port), "allowed_origins": flags.allowed_origins, "volumes_encrypted": true,
        "accept_kms_keys": true,
    });
    config["storage"] = json!({ "durability": flags.durability });
    config["runtime"] = json!({ "threads": Machine::here().threads_each(present.len()) });
    config["log"] = json!({ "format": "text", "level": "info" });
    if settings.tls {
        config["tls"] = Authority::open(layout, &settings.name)?.node(plan)?;
    }

    let mut config = serde_yaml::to_value(config).expect("plain data can be converted");
    for set in &flags.sets {
        apply_set(&mut config, set)?;
    }
    choose_api_access(&mut config["dynamodb"], settings.tls, layout)?;
    Ok(serde_yaml::to_string(&config).expect("plain data can be written"))
}

/// Decides who may call the DynamoDB API, unless a `--set` has: with TLS the directory's own key, and otherwise any.
fn choose_api_access(api: &mut Value, has_tls: bool, layout: &Layout) -> Result<(), Failure> {
    let user_has_decided = !api.is_mapping() || !api["keys_dir"].is_null() || !api["auth"].is_null();
    if user_has_decided {
        if has_tls {
            access_key::withdraw(layout)?;
        }
    } else if has_tls {
        access_key::provide(layout)?;
        api["keys_dir"] = layout.access_keys_dir().to_string_lossy().into();
    } else {
        api["auth"] = "none".into();
    }
    Ok(())
}

/// Applies one `section.key=value`, whose value is YAML.
fn apply_set(document: &mut Value, set: &str) -> Result<(), Failure> {
    let wrong = |why: &str| Failure::usage(format!("--set {set}: {why}"));
    let (path, value) = set.split_once('=').ok_or_else(|| wrong("expected section.key=value"))?;
    let value: Value = serde_yaml::from_str(value).map_err(|error| wrong(&error.to_string()))?;
    let mut target = document;
    for part in path.split('.') {
        if part.is_empty() {
            return Err(wrong("expected section.key=value"));
        }
        let mapping = target.as_mapping_mut().ok_or_else(|| wrong("no such key"))?;
        target = mapping.entry(part.into()).or_insert_with(|| Value::Mapping(Mapping::new()));
    }
    *target = value;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::GivenFlags;

    fn written(layout: &Layout, settings: &Settings, plan: &NodePlan, sets: &[&str]) -> Result<Value, Failure> {
        let sets = sets.iter().map(|&set| set.to_owned()).collect();
        let text =
            node_yaml(settings, layout, plan, 61_400, &Flags { durability: "fsync".into(), sets, ..Flags::default() })?;
        Ok(serde_yaml::from_str(&text).unwrap())
    }

    #[test]
    fn the_nodes_file_holds_all_members_and_what_was_set() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path()).unwrap();
        let settings = Settings::make(&GivenFlags::default());
        let plan = &settings.founders(&layout)[1];
        let document =
            written(&layout, &settings, plan, &["limits.key_bytes=100", "storage.durability=interval"]).unwrap();
        assert_eq!(document["cluster"]["members"].as_sequence().unwrap().len(), 5);
        assert_eq!(document["node"]["client_listen"], "127.0.0.1:7401");
        assert_eq!(document["limits"]["key_bytes"], 100);
        assert_eq!(document["storage"]["durability"], "interval");
        // A secret that has only digits must not be read as a number.
        assert!(document["cluster"]["secret"].is_string());
        for bad in ["x", ".=1", "node.name.x=1", "storage.x=[1"] {
            assert!(written(&layout, &settings, plan, &[bad]).is_err(), "{bad}");
        }
    }

    #[test]
    fn every_node_s_file_is_one_that_a_node_takes_and_members_are_the_founders_for_ever() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path()).unwrap();
        let settings = Settings::make(&GivenFlags::default()).with_added(Some("attic".into()), 2, |_| true).unwrap();
        let settings = settings.without("node-1", "x".into());
        let flags = Flags { durability: "fsync".into(), ..Flags::default() };
        for plan in settings.present(&layout) {
            let text = node_yaml(&settings, &layout, &plan, 61_400, &flags).unwrap();
            let config = dynamo_node::config::load(Some(("node.yaml", &text)), [], &[]).unwrap();
            assert_eq!(config.cluster.members.len(), 5);
            assert_eq!(config.cluster.seeds.len(), 4, "all that are there but itself");
            assert!(!config.cluster.seeds.contains(&"127.0.0.1:8400".to_owned()), "node-1 has left");
            let this = config.this_node();
            assert_eq!((this.name, this.zone, this.weight), (plan.id.clone(), plan.zone.clone(), plan.weight));
            assert_eq!((this.address, this.client_address), (plan.peer(), plan.client()));
        }
    }
}
