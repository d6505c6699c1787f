//! The files that are generated from code.

use std::{fs, path::Path};

use serde_json::Value;

use crate::{charts, reference};

const HEAD: &str = "# Made by `cargo run -p xtask -- generate` from crates/crd: change that, not this.\n";

/// A generated file.
pub struct Made {
    /// Its path, relative to the repository.
    pub path: &'static str,
    /// Its content.
    pub text: String,
}

impl Made {
    /// Whether the file exists with this content.
    pub fn is_as_made(&self, root: &Path) -> bool {
        fs::read_to_string(root.join(self.path)).is_ok_and(|found| found == self.text)
    }
}

/// All generated files, except for the manifests, which need helm.
pub fn all() -> Vec<Made> {
    let definition = dynamo_crd::definition_yaml_value();
    let [backup, schedule] = dynamo_crd::backup_definitions();
    let [table, key, trigger] = dynamo_crd::declared_definitions();
    let all = [&definition, &backup, &schedule, &table, &key, &trigger];
    let files = all.map(|definition| format!("{}.yaml", definition["metadata"]["name"].as_str().expect("a name")));
    vec![
        Made { path: "crds/dynamoclusters.dynamo-k8s.io.yaml", text: yaml(&definition) },
        Made { path: "crds/dynamobackups.dynamo-k8s.io.yaml", text: yaml(&backup) },
        Made { path: "crds/dynamobackupschedules.dynamo-k8s.io.yaml", text: yaml(&schedule) },
        Made { path: "crds/dynamotables.dynamo-k8s.io.yaml", text: yaml(&table) },
        Made { path: "crds/dynamoaccesskeys.dynamo-k8s.io.yaml", text: yaml(&key) },
        Made { path: "crds/dynamotriggers.dynamo-k8s.io.yaml", text: yaml(&trigger) },
        Made { path: "crds/kustomization.yaml", text: kustomization(&files) },
        Made { path: "docs/reference/DYNAMOCLUSTER.md", text: reference::page(&definition) },
        Made { path: "docs/reference/DYNAMOBACKUP.md", text: reference::backup_page(&[&backup, &schedule]) },
        Made { path: "docs/reference/DYNAMOTABLE.md", text: reference::declared_page(&[&table, &key, &trigger]) },
        Made { path: "charts/dynamo-operator/templates/crds.yaml", text: charts::definition_template(&all) },
        Made { path: "charts/dynamo-cluster/values.schema.json", text: charts::cluster_values(&definition) },
    ]
}

fn yaml(document: &Value) -> String {
    format!("{HEAD}{}", serde_yaml::to_string(document).expect("plain data can be written"))
}

/// The file for `kubectl apply -k`.
fn kustomization(resources: &[String]) -> String {
    let document = serde_json::json!({
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "resources": resources,
    });
    yaml(&document)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_made_is_made_the_same_again() {
        let texts = || all().into_iter().map(|made| made.text).collect::<Vec<_>>();
        assert_eq!(texts(), texts());
    }

    #[test]
    fn the_definition_is_small_enough_for_kubectl_to_remember() {
        // `kubectl apply` keeps the whole document in an annotation, of at most 256 KiB.
        let definition = dynamo_crd::definition_yaml_value().to_string();
        assert!(definition.len() < 256 << 10, "{} bytes", definition.len());
    }
}
