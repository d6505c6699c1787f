//! A cluster of release 0.5 whose owner has neither closed it nor asked for anonymous access.
//!
//! The operator manages it as ever, but keeps its nodes on their image. So no node of 0.6 is open by default.

use std::collections::BTreeMap;

use dynamo_crd::{Access, ClientAuth, DynamoCluster, DynamoClusterSpec, TlsMode};
use k8s_openapi::{
    api::core::v1::PodSpec,
    apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta},
};
use serde_json::json;

use crate::{
    context::{Context, id_of},
    dependent::{Conditions, reported_error},
    events::Notice,
    render::{CONTAINER, LABEL_TEMPLATE, config_in, template_of},
    status::{ReportedError, tag_of},
};

/// The condition that such a cluster has. It is always false, and no part of `Ready`.
const CLOSED: &str = "Closed";

/// What the nodes of a pod or a StatefulSet are made from.
struct Deployed {
    template: String,
    image: String,
    /// `spec.config`.
    config: BTreeMap<String, String>,
}

/// Whether an image's tag names release 0.5.
pub(crate) fn is_release_0_5(tag: &str) -> bool {
    tag.trim_start_matches('v').starts_with("0.5.")
}

/// The resource to reconcile in place of this one, if its spec asks for an upgrade that has to wait.
pub(crate) fn without_upgrade(context: &Context, cluster: &DynamoCluster) -> Option<DynamoCluster> {
    if cluster.access() != Access::Undecided {
        return None;
    }

    let (namespace, name) = id_of(cluster);
    let mut deployed = Vec::new();
    for set in context.caches.sets.of(&namespace, &name).values() {
        let pod = set.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
        deployed.extend(deployed_in(&set.metadata, pod));
    }
    for pod in context.caches.pods.of(&namespace, &name).values() {
        deployed.extend(deployed_in(&pod.metadata, pod.spec.as_ref()));
    }

    // The status still knows the image if all StatefulSets and pods were deleted.
    if let Some(status) = &cluster.status
        && let Some(image) = status.image.clone()
    {
        let template = status.template.clone().unwrap_or_default();
        deployed.push(Deployed { template, image, config: cluster.spec.config.clone() });
    }

    let spec = with_deployed_image(&cluster.spec, &deployed)?;
    Some(DynamoCluster { spec, ..cluster.clone() })
}

fn deployed_in(metadata: &ObjectMeta, pod: Option<&PodSpec>) -> Option<Deployed> {
    let template = metadata.labels.as_ref()?.get(LABEL_TEMPLATE)?.clone();
    let node = pod?.containers.iter().find(|container| container.name == CONTAINER)?;
    Some(Deployed { template, image: node.image.clone()?, config: config_in(node) })
}

/// The spec with the image of the first of `deployed`. `None` if it asks for no upgrade. A tag of the user's own does
/// not tell its release, so any new image counts as an upgrade unless its tag says 0.5.
fn with_deployed_image(spec: &DynamoClusterSpec, deployed: &[Deployed]) -> Option<DynamoClusterSpec> {
    let is_no_upgrade = match (&spec.image, &spec.version) {
        (Some(image), _) => {
            tag_of(image).is_some_and(|tag| is_release_0_5(&tag)) || deployed.iter().any(|nodes| nodes.image == *image)
        }
        (None, Some(version)) => {
            is_release_0_5(version) || deployed.iter().any(|nodes| tag_of(&nodes.image).as_ref() == Some(version))
        }
        // The release that the cluster was founded with.
        (None, None) => true,
    };
    if is_no_upgrade {
        return None;
    }

    let present = deployed.first()?;
    // The configuration waits with the image, because the present nodes do not start with a key of a later release.
    let mut by_default =
        DynamoClusterSpec { image: None, version: None, config: present.config.clone(), ..spec.clone() };
    if let Some(api) = &mut by_default.dynamodb {
        api.account = None;
    }

    // The template's name depends on how the spec has named the image. Another way would restart the nodes.
    let by_version = DynamoClusterSpec { version: tag_of(&present.image), ..by_default.clone() };
    let by_image = DynamoClusterSpec { image: Some(present.image.clone()), ..by_default.clone() };
    let same_template = [by_default, by_version].into_iter().find(|spec| template_of(spec) == present.template);
    Some(same_template.unwrap_or(by_image))
}

/// The problem while an upgrade waits.
pub(crate) fn upgrade_waits() -> ReportedError {
    let message = "the nodes keep their image until you close the cluster or ask for anonymous access: the condition \
        Closed has the commands";
    reported_error("UpgradeWaits", message)
}

/// The condition `Closed`, and its event if it is new. `None` if nothing is left to decide.
pub(crate) fn condition(cluster: &DynamoCluster, now_s: u64) -> Option<(Condition, Option<Notice>)> {
    if cluster.access() != Access::Undecided {
        return None;
    }
    let conditions = Conditions::of_cluster(cluster, now_s);
    let message = advice(cluster);
    let condition = conditions.make(CLOSED, Some(false), "Undecided", &message);
    let notice = conditions.is_news(&condition).then(|| Notice::warning(&condition.reason, message));
    Some((condition, notice))
}

/// The condition's message, with the commands that decide the matter.
fn advice(cluster: &DynamoCluster) -> String {
    let (namespace, name) = id_of(cluster);
    let command = |spec| format!("kubectl -n {namespace} patch dc {name} --type merge -p '{}'", json!({"spec": spec}));
    let keep_open = command(json!({"clients": {"anonymous": true}}));
    let first = "the cluster has the open defaults of release 0.5. First prepare its clients, as \
        docs/operating/UPGRADE.md says";
    let tls = &cluster.spec.tls;
    if tls.mode == TlsMode::Plaintext {
        format!("{first}. A cluster in plaintext can't be closed, so ask for anonymous access: {keep_open}")
    } else if tls.client_auth == ClientAuth::None {
        let close = command(json!({"clients": {"anonymous": false}, "tls": {"clientAuth": "Certificate"}}));
        format!("{first}. Then close it: {close} Or go on admitting clients without credentials: {keep_open}")
    } else {
        format!("{first}. Then close it: {}", command(json!({"clients": {"anonymous": false}})))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::render::{samples::Sample, stateful_set};

    fn spec(spec: &Value) -> DynamoClusterSpec {
        serde_json::from_value(spec.clone()).unwrap()
    }

    fn deployed(from: &Value, image: &str) -> Deployed {
        let spec = spec(from);
        Deployed { template: template_of(&spec), image: image.to_owned(), config: spec.config }
    }

    #[test]
    fn an_upgrade_that_waits_leaves_the_template_as_it_is() {
        for (before, image) in [
            (json!({}), "node:0.5.0"),
            (json!({"version": "0.5.0"}), "node:0.5.0"),
            (json!({"image": "node:0.5.0"}), "node:0.5.0"),
            (json!({"image": "node@sha256:00"}), "node@sha256:00"),
        ] {
            for after in [json!({"version": "0.6.0"}), json!({"version": "next"}), json!({"image": "node@sha256:11"})] {
                let held = with_deployed_image(&spec(&after), &[deployed(&before, image)]);
                assert_eq!(held, Some(spec(&before)), "{after}");
            }
        }
    }

    #[test]
    fn other_edits_go_on_while_an_upgrade_waits() {
        let edited = spec(&json!({"version": "0.6.0", "durability": "interval"}));
        let held = with_deployed_image(&edited, &[deployed(&json!({}), "node:0.5.0")]).unwrap();
        assert_eq!(held, spec(&json!({"image": "node:0.5.0", "durability": "interval"})));
        let rolled_out = deployed(&json!(held), "node:0.5.0");
        assert_eq!(with_deployed_image(&edited, &[rolled_out]), Some(held), "the nodes would restart twice");
    }

    #[test]
    fn settings_for_the_new_release_wait_with_it() {
        let before = json!({"config": {"log.level": "$debug=1"}, "dynamodb": {}});
        let sample = Sample::of(before.clone());
        let set = stateful_set(&sample.inputs(), &sample.zones[0], 1, 0, 1 << 30);
        let present = deployed_in(&set.metadata, set.spec.unwrap().template.spec.as_ref()).unwrap();
        let after = json!({
            "version": "0.6.0", "config": {"dynamodb.open_client_port": "true"},
            "dynamodb": {"account": "123456789012"},
        });
        assert_eq!(with_deployed_image(&spec(&after), &[present]), Some(spec(&before)));
    }

    #[test]
    fn a_patch_of_0_5_and_the_way_back_from_a_bad_image_do_not_wait() {
        let running = [deployed(&json!({"image": "node:bad"}), "node:bad"), deployed(&json!({}), "node:own")];
        for spec_change in [
            json!({}),
            json!({"version": "0.5.1"}),
            json!({"image": "mirror/node:v0.5.0"}),
            json!({"image": "node:own"}),
            json!({"version": "own"}),
        ] {
            assert_eq!(with_deployed_image(&spec(&spec_change), &running), None, "{spec_change}");
        }
    }

    #[test]
    fn the_advice_offers_only_what_fits_the_cluster() {
        let offers = |tls: Value| {
            let advice = advice(&DynamoCluster::new("shop", spec(&json!({"tls": tls}))));
            [r#""anonymous":false"#, r#""anonymous":true"#, "clientAuth"].map(|words| advice.contains(words))
        };
        assert_eq!(offers(json!({"clientAuth": "None"})), [true, true, true]);
        assert_eq!(offers(json!({"clientAuth": "None", "mode": "Plaintext"})), [false, true, false]);
        assert_eq!(offers(json!({"clientAuth": "Token"})), [true, false, false]);
    }
}
