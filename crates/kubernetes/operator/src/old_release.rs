//! Recognises a cluster whose nodes are of a release before 0.5. The operator leaves such a cluster alone.
//!
//! Those nodes would refuse the configuration, the flags and the calls that this operator uses. Only an image's tag
//! tells its release, so any other tag counts as new enough.

use dynamo_crd::DynamoCluster;

use crate::{
    dependent::reported_error,
    status::{ReportedError, tag_of},
    undecided::is_release_0_5,
};

/// The reason in the conditions of the cluster, and of the resources that name it.
pub(crate) const REASON: &str = "NodesTooOld";

/// A release that this operator does not manage.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TooOld {
    /// The nodes run it.
    #[error(
        "the nodes run {0}, so this operator leaves the cluster alone, and starts no backup. Go to 0.5 first: install \
         the operator of 0.5.0, raise spec.version to 0.5.0 one release at a time, and then upgrade the operator again"
    )]
    Runs(String),
    /// The nodes would get it.
    #[error("the nodes would get {0}, which this operator does not run, so it changes nothing: choose 0.5.0 or later")]
    Wanted(String),
    /// They would get release 0.5, and files that it refuses.
    #[error(
        "nodes of 0.5 would not start with this cluster's roles, policies and grants, so the operator changes nothing: \
         delete those first, or stay at this release"
    )]
    WantedWithPolicies,
}

impl From<TooOld> for ReportedError {
    fn from(error: TooOld) -> ReportedError {
        ReportedError { reason: REASON.to_owned(), message: error.to_string() }
    }
}

/// Checks the images of a cluster's pods and StatefulSets.
pub(crate) fn check_running<'a>(images: impl IntoIterator<Item = &'a String>) -> Result<(), TooOld> {
    match images.into_iter().find_map(|image| old_tag(image)) {
        Some(tag) => Err(TooOld::Runs(tag)),
        None => Ok(()),
    }
}

/// Checks the images in a cluster's status.
pub(crate) fn check_status(cluster: &DynamoCluster) -> Result<(), TooOld> {
    let Some(status) = &cluster.status else { return Ok(()) };
    check_running(status.nodes.iter().filter_map(|node| node.image.as_ref()).chain(&status.image))
}

/// Checks that all nodes know policies, roles and grants. A node of release 0.5 would not start with their files.
pub(crate) fn check_has_policies(cluster: &DynamoCluster) -> Result<(), ReportedError> {
    check_status(cluster)?;
    let Some(status) = cluster.status.as_ref().filter(|status| status.image.is_some()) else {
        return Err(reported_error("ClusterNotReady", "waiting until the cluster has started"));
    };
    let images = status.nodes.iter().filter_map(|node| node.image.as_ref()).chain(&status.image);
    if images.filter_map(|image| tag_of(image)).any(|tag| is_release_0_5(&tag)) {
        return Err(reported_error(
            REASON,
            "policies, roles and grants need nodes of release 0.6: upgrade the cluster",
        ));
    }
    Ok(())
}

/// Checks the image that new pods would get.
pub(crate) fn check_wanted(image: &str) -> Result<(), TooOld> {
    match old_tag(image) {
        Some(tag) => Err(TooOld::Wanted(tag)),
        None => Ok(()),
    }
}

/// Whether the spec chooses release 0.5.
pub(crate) fn asks_for_0_5(cluster: &DynamoCluster) -> bool {
    let tag = cluster.spec.image.as_deref().map_or(cluster.spec.version.clone(), tag_of);
    tag.is_some_and(|tag| is_release_0_5(&tag))
}

/// The image's tag, if it names a release before 0.5.
fn old_tag(image: &str) -> Option<String> {
    let tag = tag_of(image)?;
    let release = tag.trim_start_matches('v');
    ["0.1.", "0.2.", "0.3.", "0.4."].iter().any(|old| release.starts_with(old)).then_some(tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_tag_of_a_release_before_0_5_is_too_old() {
        for image in ["node:0.1.0", "registry:5000/node:v0.4.2", "node:0.3.0@sha256:00"] {
            assert!(check_wanted(image).is_err(), "{image}");
        }
        for image in ["node:0.5.0", "node:0.10.0", "node:0.40.1", "node:latest", "node@sha256:00", "0.4.0/node"] {
            assert_eq!(check_wanted(image), Ok(()), "{image}");
        }
    }

    #[test]
    fn one_old_node_is_enough_and_the_steps_fit_into_the_summary() {
        let images = ["node:0.5.0".to_owned(), "node:0.4.0".to_owned()];
        let error = check_running(&images).unwrap_err();
        assert_eq!(error, TooOld::Runs("0.4.0".to_owned()));
        assert!(error.to_string().len() <= 256, "{error}");
    }
}
