//! Generates `manifests/operator`, for users without helm. It is what helm renders from the chart with its default
//! values. The result is in the repository, so only those who change it need helm.

use std::{path::Path, process::Command};

use anyhow::{Context, Result, ensure};
use dynamo_test_support::tools;

use crate::generated::GeneratedFile;

/// The namespace and the release's name in the manifests.
const NAMESPACE: &str = "dynamo-system";
const RELEASE: &str = "dynamo-operator";
const HEAD: &str = "# Made by `cargo run -p xtask -- generate` from charts/dynamo-operator: change that, not this.\n";

/// The manifests.
///
/// # Errors
/// Helm is missing, or fails.
pub fn generate(root: &Path) -> Result<Vec<GeneratedFile>> {
    let helm = tools::kubernetes_folders().into_iter().map(|folder| folder.join("helm")).find(|file| file.is_file());
    let helm = helm.context("manifests/operator needs helm: run `e2e/kind/build helm`, or pass --without-helm")?;
    let output = Command::new(&helm)
        .args(["template", RELEASE, "charts/dynamo-operator", "--namespace", NAMESPACE, "--skip-tests"])
        .args(["--set", "crds.install=false"])
        .current_dir(root)
        .output()
        .with_context(|| format!("running {}", helm.display()))?;
    ensure!(output.status.success(), "helm template failed: {}", String::from_utf8_lossy(&output.stderr));
    let rendered = String::from_utf8(output.stdout).context("helm prints text")?;
    Ok(vec![
        GeneratedFile::new("manifests/operator/operator.yaml", format!("{HEAD}{}", without_helm_marks(&rendered))),
        GeneratedFile::new("manifests/operator/namespace.yaml", namespace()),
        GeneratedFile::new("manifests/operator/kustomization.yaml", kustomization()),
    ])
}

/// Removes lines that only say that helm rendered the text, and the empty lines that some versions of helm put between
/// objects.
fn without_helm_marks(rendered: &str) -> String {
    let is_kept = |line: &&str| {
        let line = line.trim();
        !line.starts_with("# Source:") && !line.starts_with("helm.sh/chart:")
    };
    let relabel =
        |line: &str| line.replace("app.kubernetes.io/managed-by: Helm", "app.kubernetes.io/managed-by: kustomize");
    let lines: Vec<String> = rendered.lines().filter(is_kept).map(relabel).collect();
    let text = lines.join("\n").replace("\n\n---\n", "\n---\n");
    format!("{}\n", text.trim_start_matches("---\n").trim_end())
}

fn namespace() -> String {
    format!(
        "{HEAD}apiVersion: v1
kind: Namespace
metadata:
  name: {NAMESPACE}
  labels:
    pod-security.kubernetes.io/enforce: restricted
"
    )
}

/// It leaves the definitions out: `kubectl delete -k` would delete them, and with them every cluster.
fn kustomization() -> String {
    format!(
        "{HEAD}apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: {NAMESPACE}
resources:
- namespace.yaml
- operator.yaml
"
    )
}
