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
    let keys = [&storage.labels, &storage.annotations].map(|texts| Vec::from_iter(texts.keys()));
    let listed = keys.iter().any(|keys| !keys.is_empty()).then(|| json!(keys).to_string());
    let mut all = names::never_pruned();
    all.extend(storage.annotations.clone());
    all.extend(listed.map(|keys| (ANNOTATION_KEYS.to_owned(), keys)));
    all
}

/// The merge patch for a claim's metadata. `None`: it is as the spec says.
pub fn patch(storage: &Storage, claim: &ObjectMeta) -> Option<Value> {
    let [has_labels, has_annotations] = [&claim.labels, &claim.annotations].map(|all| all.clone().unwrap_or_default());
    let listed = has_annotations.get(ANNOTATION_KEYS).and_then(|text| serde_json::from_str(text).ok());
    let [former_labels, mut former_annotations]: [Vec<String>; 2] = listed.unwrap_or_default();
    former_annotations.push(ANNOTATION_KEYS.to_owned());
    let labels = changes(former_labels, storage.labels.clone(), &has_labels);
    let annotations = changes(former_annotations, annotations(storage), &has_annotations);
    (!labels.is_empty() || !annotations.is_empty()).then(|| json!({"labels": labels, "annotations": annotations}))
}

fn changes(former: Vec<String>, wanted: Texts, has: &Texts) -> BTreeMap<String, Option<String>> {
    let removed = former.into_iter().map(|key| (key, None));
    let mut all: BTreeMap<_, _> = removed.chain(wanted.into_iter().map(|(key, text)| (key, Some(text)))).collect();
    all.retain(|key, text| has.get(key) != text.as_ref());
    all
}
