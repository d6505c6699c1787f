//! Security contexts and spreading: what the operator renders by default, and what `spec.podTemplate` changes in it.
//!
//! Without a setting, the result must stay what every release has rendered. Anything else would restart nodes.

use std::collections::BTreeMap;

use dynamo_crd::PodOverrides;
use k8s_openapi::{
    api::core::v1::{Capabilities, PodSecurityContext, SeccompProfile, SecurityContext, TopologySpreadConstraint},
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};

/// The user that the image runs as, and that owns the files on the volume.
const USER: i64 = 65532;

/// The pod's security context. If the spec has one, it alone decides on users and groups.
pub(super) fn pod_security(wanted: &PodOverrides) -> PodSecurityContext {
    let own = PodSecurityContext {
        run_as_user: Some(USER),
        run_as_group: Some(USER),
        fs_group: Some(USER),
        ..PodSecurityContext::default()
    };
    let mut context = wanted.security_context.clone().unwrap_or(own);
    context.run_as_non_root.get_or_insert(true);
    // Otherwise each start would go through every file of the volume.
    context.fs_group_change_policy.get_or_insert_with(|| "OnRootMismatch".to_owned());
    context
        .seccomp_profile
        .get_or_insert_with(|| SeccompProfile { type_: "RuntimeDefault".to_owned(), ..SeccompProfile::default() });
    context
}

/// The security context of the node's container.
pub(super) fn container_security(wanted: &PodOverrides) -> SecurityContext {
    let mut context = wanted.container_security_context.clone().unwrap_or_default();
    // Kubernetes refuses a privileged container that may not escalate its privileges.
    let escalates = context.privileged == Some(true);
    context.allow_privilege_escalation.get_or_insert(escalates);
    context.read_only_root_filesystem.get_or_insert(true);
    context.capabilities.get_or_insert_with(|| Capabilities { add: None, drop: Some(vec!["ALL".to_owned()]) });
    context
}

/// The spread constraints. One without a selector gets that of the cluster's pods, because otherwise it would count
/// no pods.
pub(super) fn topology_spread(
    wanted: &PodOverrides,
    selector: &BTreeMap<String, String>,
) -> Vec<TopologySpreadConstraint> {
    let mut constraints = wanted.topology_spread_constraints.clone();
    for constraint in &mut constraints {
        constraint
            .label_selector
            .get_or_insert_with(|| LabelSelector { match_labels: Some(selector.clone()), ..LabelSelector::default() });
    }
    constraints
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::render::samples::Sample;

    fn pod(template: Value) -> Value {
        let all = Sample::of(json!({"podTemplate": template})).all();
        all.into_iter().find(|object| object["kind"] == "StatefulSet").unwrap()["spec"]["template"]["spec"].clone()
    }

    #[test]
    fn a_security_context_decides_alone_on_users_and_keeps_what_it_does_not_name() {
        let restricted = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"},
            "fsGroupChangePolicy": "OnRootMismatch"});
        assert_eq!(pod(json!({"securityContext": {}}))["securityContext"], restricted, "OpenShift chooses the user");
        let named = pod(json!({"securityContext": {"runAsUser": 1000, "seccompProfile": {"type": "Unconfined"}}}));
        let context = &named["securityContext"];
        assert_eq!((&context["runAsUser"], &context["seccompProfile"]["type"]), (&json!(1000), &json!("Unconfined")));
        assert!(context.get("fsGroup").is_none() && context["runAsNonRoot"] == true, "{context}");
        let container = &pod(json!({"containerSecurityContext": {"readOnlyRootFilesystem": false}}))["containers"][0];
        let context = &container["securityContext"];
        assert_eq!(
            (&context["readOnlyRootFilesystem"], &context["capabilities"]["drop"]),
            (&json!(false), &json!(["ALL"]))
        );
    }

    #[test]
    fn what_is_added_stands_behind_what_the_operator_renders() {
        let plain = pod(json!({}));
        let full = pod(json!({
            "env": [{"name": "TZ", "value": "UTC"}],
            "containers": [{"name": "logs", "image": "logs:1"}],
            "volumes": [{"name": "spool", "emptyDir": {}}],
            "volumeMounts": [{"name": "spool", "mountPath": "/spool"}],
        }));
        for (path, added) in [
            ("/containers", json!({"name": "logs", "image": "logs:1"})),
            ("/volumes", json!({"name": "spool", "emptyDir": {}})),
            ("/containers/0/env", json!({"name": "TZ", "value": "UTC"})),
            ("/containers/0/volumeMounts", json!({"name": "spool", "mountPath": "/spool"})),
        ] {
            let list = |pod: &Value| pod.pointer(path).unwrap().as_array().unwrap().clone();
            let before = list(&plain);
            let after = list(&full);
            assert_eq!((after.len(), after.last()), (before.len() + 1, Some(&added)), "{path}");
        }
    }

    #[test]
    fn pods_are_spread_by_the_cluster_s_own_unless_a_constraint_says_which() {
        let constraint = |more: Value| {
            let mut constraint = json!({"maxSkew": 1, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"});
            constraint.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            constraint
        };
        let foreign = json!({"labelSelector": {"matchLabels": {"a": "b"}}});
        let pod = pod(json!({"topologySpreadConstraints": [constraint(json!({})), constraint(foreign)]}));
        let selected = |at: usize| pod["topologySpreadConstraints"][at]["labelSelector"]["matchLabels"].clone();
        assert_eq!(selected(0)["app.kubernetes.io/instance"], "shop");
        assert_eq!(selected(1), json!({"a": "b"}));
    }
}
