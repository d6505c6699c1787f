//! The labels and annotations that the spec puts on volume claims.
//!
//! A StatefulSet's claim template can't change, so the operator also writes them to existing claims. An annotation
//! lists their keys. So the operator can remove those that the spec has dropped, and leaves all others alone.

use std::collections::BTreeMap;

use dynamo_crd::{Storage, names};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

const ANNOTATION_KEYS: &str = "dynamo-k8s.io/from-spec";

type Texts = BTreeMap<String, String>;

/// The annotations against pruning, those of the spec, and the one that lists the spec's keys.
pub(super) fn annotations(storage: &Storage) -> Texts {
    let mut all = names::never_pruned();
    all.extend(storage.annotations.clone());
    if !storage.labels.is_empty() || !storage.annotations.is_empty() {
        let label_keys = Vec::from_iter(storage.labels.keys());
        let annotation_keys = Vec::from_iter(storage.annotations.keys());
        all.insert(ANNOTATION_KEYS.to_owned(), json!([label_keys, annotation_keys]).to_string());
    }
    all
}

/// The merge patch for a claim's metadata. `None`: it is as the spec says.
pub fn patch(storage: &Storage, claim: &ObjectMeta) -> Option<Value> {
    let present_labels = claim.labels.clone().unwrap_or_default();
    let present_annotations = claim.annotations.clone().unwrap_or_default();
    let listed = present_annotations.get(ANNOTATION_KEYS).and_then(|text| serde_json::from_str(text).ok());
    let [former_labels, mut former_annotations]: [Vec<String>; 2] = listed.unwrap_or_default();
    former_annotations.push(ANNOTATION_KEYS.to_owned());

    let labels = changes(former_labels, storage.labels.clone(), &present_labels);
    let annotations = changes(former_annotations, annotations(storage), &present_annotations);
    (!labels.is_empty() || !annotations.is_empty()).then(|| json!({"labels": labels, "annotations": annotations}))
}

/// The entries to write. `None` removes one that the spec had before.
fn changes(former: Vec<String>, wanted: Texts, present: &Texts) -> BTreeMap<String, Option<String>> {
    let removed = former.into_iter().map(|key| (key, None));
    let mut all: BTreeMap<_, _> = removed.chain(wanted.into_iter().map(|(key, text)| (key, Some(text)))).collect();
    all.retain(|key, text| present.get(key) != text.as_ref());
    all
}
