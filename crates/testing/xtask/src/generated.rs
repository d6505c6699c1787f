//! The files that are generated from code.

use std::{fs, path::Path};

use serde_json::Value;

use crate::{charts, reference};

const HEAD: &str = "# Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this.\n";

/// A generated file.
pub struct GeneratedFile {
    /// Its path, relative to the repository.
    pub path: &'static str,
    /// What the file in the repository has to contain.
    pub content: Vec<u8>,
}

impl GeneratedFile {
    /// A file with this text, or these bytes.
    pub fn new(path: &'static str, content: impl Into<Vec<u8>>) -> Self {
        Self { path, content: content.into() }
    }

    /// Whether the file exists with this content.
    pub fn is_up_to_date(&self, root: &Path) -> bool {
        fs::read(root.join(self.path)).is_ok_and(|found| found == self.content)
    }
}

/// The files that come from crates/kubernetes/crd, except for the manifests, which need helm.
pub fn all() -> Vec<GeneratedFile> {
    let definition = dynamo_crd::definition_yaml_value();
    let [backup, schedule] = dynamo_crd::backup_definitions();
    let [table, key, role, trigger] = dynamo_crd::declared_definitions();
    let all = [&definition, &backup, &schedule, &table, &key, &role, &trigger];
    let files = all.map(|definition| format!("{}.yaml", definition["metadata"]["name"].as_str().expect("a name")));
    vec![
        GeneratedFile::new("crds/dynamoclusters.dynamo-k8s.io.yaml", yaml(&definition)),
        GeneratedFile::new("crds/dynamobackups.dynamo-k8s.io.yaml", yaml(&backup)),
        GeneratedFile::new("crds/dynamobackupschedules.dynamo-k8s.io.yaml", yaml(&schedule)),
        GeneratedFile::new("crds/dynamotables.dynamo-k8s.io.yaml", yaml(&table)),
        GeneratedFile::new("crds/dynamoaccesskeys.dynamo-k8s.io.yaml", yaml(&key)),
        GeneratedFile::new("crds/dynamoroles.dynamo-k8s.io.yaml", yaml(&role)),
        GeneratedFile::new("crds/dynamotriggers.dynamo-k8s.io.yaml", yaml(&trigger)),
        GeneratedFile::new("crds/kustomization.yaml", kustomization(&files)),
        GeneratedFile::new("docs/reference/DYNAMOCLUSTER.md", reference::page(&definition)),
        GeneratedFile::new("docs/reference/DYNAMOBACKUP.md", reference::backup_page(&[&backup, &schedule])),
        GeneratedFile::new("docs/reference/DYNAMOTABLE.md", reference::declared_page(&[&table, &key, &role, &trigger])),
        GeneratedFile::new("charts/dynamo-operator/templates/crds.yaml", charts::definition_template(&all)),
        GeneratedFile::new("charts/dynamo-cluster/values.schema.json", charts::cluster_values(&definition)),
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
        let texts = || all().into_iter().map(|generated| generated.content).collect::<Vec<_>>();
        assert_eq!(texts(), texts());
    }

    #[test]
    fn the_definition_is_small_enough_for_kubectl_to_remember() {
        // `kubectl apply` keeps the whole document in an annotation, of at most 256 KiB.
        let definition = dynamo_crd::definition_yaml_value().to_string();
        assert!(definition.len() < 256 << 10, "{} bytes", definition.len());
    }
}
