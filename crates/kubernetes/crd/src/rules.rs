//! The validation rules that the API server checks beyond types and bounds. Each has a CEL expression and a message.
//!
//! A rule sees only one object. It reads the status only to let users take back a change that has not happened yet.
//! Without a status such a rule is stricter.
//!
//! A rule that compares with the old value is attached to the spec, which always exists because it has defaults. So it
//! also catches a user who removes a key and later adds another value.
//!
//! All lists have bounds. The API server estimates the worst cost of each rule, and refuses the whole definition if
//! that is too high.

use kube::core::{Reason, Rule};

pub use crate::{
    access::{ANONYMOUS_IS_ASKED_FOR, ANONYMOUS_STAYS_INSIDE, CLOSING_IS_ASKED_FOR, PLAINTEXT_STAYS_INSIDE},
    backup::rules::{BOOTSTRAP_IS_FOR_NEW_CLUSTERS, CHOICES_NEED_A_TIME, ONE_LOCATION, TIME_HAS_A_ZONE},
};

/// One rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Check {
    /// What tests call it.
    pub name: &'static str,
    /// What has to hold, in CEL.
    pub rule: &'static str,
    /// The error message: what is wrong, why, and what to do.
    pub message: &'static str,
    /// The field that the error names, relative to the rule's place. Empty means the place itself.
    pub field: &'static str,
    /// Whether the rule compares with the old value.
    pub transition: bool,
}

impl From<Check> for Rule {
    fn from(check: Check) -> Self {
        let mut rule = Rule::new(check.rule).message(check.message);
        if check.transition {
            rule = rule.reason(Reason::FieldValueForbidden);
        }
        // Kubernetes skips a rule about changes for a new resource, unless the old value is optional.
        if check.rule.contains("oldSelf.hasValue()") {
            rule = rule.optional_old_self(true);
        }
        if !check.field.is_empty() {
            rule = rule.field_path(check.field);
        }
        rule
    }
}

pub(crate) const fn always(
    name: &'static str,
    field: &'static str,
    rule: &'static str,
    message: &'static str,
) -> Check {
    Check { name, rule, message, field, transition: false }
}

pub(crate) const fn on_change(
    name: &'static str,
    field: &'static str,
    rule: &'static str,
    message: &'static str,
) -> Check {
    Check { name, rule, message, field, transition: true }
}

/// All rules of `DynamoCluster`.
pub const ALL: &[Check] = &[
    CLUSTER_NAME,
    CLUSTER_NAME_OF_NODES,
    N_NEEDS_REPLICAS,
    REPLICAS_NEED_PARTITIONS,
    ZONES_NEED_REPLICAS,
    ZONES_DIFFER,
    ZONE_NAME,
    ZONE_STAYS_WHERE_IT_IS,
    R_WITHIN_N,
    W_WITHIN_N,
    N_IS_FIXED,
    PARTITIONS_ARE_A_POWER_OF_TWO,
    PARTITIONS_ARE_FIXED,
    SIZE_IS_A_SIZE,
    VOLUMES_DO_NOT_SHRINK,
    ZONE_VOLUMES_DO_NOT_SHRINK,
    SIZES_WITHIN_MAX,
    IMAGE_OR_VERSION,
    ACCOUNT_NEEDS_ITS_RELEASE,
    SECRET_IS_NAMED,
    SECRET_IS_FOR_MODE_SECRET,
    TOKENS_NEED_TLS,
    TOKENS_ARE_NAMED,
    TOKENS_ARE_FOR_MODE_TOKEN,
    CA_OUTLIVES_CERTIFICATES,
    CLIENTS_NEED_THE_OPERATORS_CA,
    NAMES_NEED_THE_OPERATORS_CA,
    NODE_PORT_NEEDS_ITS_TYPE,
    RANGES_NEED_A_LOAD_BALANCER,
    PLAINTEXT_IS_FIXED,
    ANONYMOUS_IS_ASKED_FOR,
    CLOSING_IS_ASKED_FOR,
    ANONYMOUS_STAYS_INSIDE,
    PLAINTEXT_STAYS_INSIDE,
    BUCKET_IS_NOT_DEFAULT,
    BUCKET_R_WITHIN_N,
    BUCKET_W_WITHIN_N,
    BUCKETS_ARE_FIXED,
    CONFIG_OF_OTHERS,
    LABELS_OF_OTHERS,
    ANNOTATIONS_OF_OTHERS,
    VARIABLES_OF_OTHERS,
    CONTAINER_OF_OTHERS,
    VOLUMES_OF_OTHERS,
    ADVERTISED_NAMES_POD,
    PREFIXES_DIFFER,
    REGIONS_DIFFER,
    LINK_IS_SECURED,
    ONE_LOCATION,
    BOOTSTRAP_IS_FOR_NEW_CLUSTERS,
    CHOICES_NEED_A_TIME,
    TIME_HAS_A_ZONE,
];

// At the root.

/// Pods are named CLUSTER-ZONE-ORDINAL. Their revision label is CLUSTER-ZONE plus 11 characters, and may have 63.
pub const CLUSTER_NAME: Check = always(
    "cluster name",
    "",
    "size(self.metadata.name) <= 28 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
    "metadata.name is part of the names of Services and pods: use up to 28 characters a-z, 0-9 and -, begin with a \
     letter, and do not end with -",
);

/// The clusters `a` and `a-nodes` would need the same Service.
pub const CLUSTER_NAME_OF_NODES: Check = always(
    "cluster name of nodes",
    "",
    "!self.metadata.name.endsWith('-nodes')",
    "metadata.name ends with -nodes, so it could clash with the headless Service of another cluster: choose another \
     name",
);

// At the spec: numbers that have to fit each other.

/// N replicas need N different nodes.
pub const N_NEEDS_REPLICAS: Check = always(
    "n needs replicas",
    ".replicas",
    "self.replication.factor <= (has(self.replicas) ? self.replicas : 3)",
    "replicas is less than replication.factor, but each copy of a key needs its own node: set replicas to \
     replication.factor or more (a new cluster of one node needs replication.factor: 1)",
);

/// Each member needs at least one token.
pub const REPLICAS_NEED_PARTITIONS: Check = always(
    "replicas need partitions",
    ".replicas",
    "(has(self.replicas) ? self.replicas : 3) <= self.partitions",
    "replicas is more than partitions, but each node needs a partition: lower replicas, or create a cluster with more \
     partitions, because their number cannot change",
);

/// An empty zone is a mistake.
pub const ZONES_NEED_REPLICAS: Check = always(
    "zones need replicas",
    ".zones",
    "!has(self.zones) || size(self.zones) <= (has(self.replicas) ? self.replicas : 3)",
    "there are more zones than replicas, but each zone needs a node: raise replicas, or list fewer zones",
);

/// Two zones with the same label value do not spread replicas. Zones with an empty value are exempt.
pub const ZONES_DIFFER: Check = always(
    "zones differ",
    ".zones",
    "!has(self.zones) || self.zones.all(z, has(z.nodeLabelValue) && z.nodeLabelValue == '' || \
     self.zones.exists_one(o, (has(o.nodeLabelValue) ? o.nodeLabelValue : o.name) == \
     (has(z.nodeLabelValue) ? z.nodeLabelValue : z.name)))",
    "two zones select the same Kubernetes nodes, so a key's replicas would fail together: give each zone a \
     nodeLabelValue of its own",
);

/// Volumes do not move between Kubernetes zones.
pub const ZONE_STAYS_WHERE_IT_IS: Check = on_change(
    "zone stays where it is",
    ".zones",
    "!has(self.zones) || !has(oldSelf.zones) || self.zones.all(z, oldSelf.zones.all(o, o.name != z.name || \
     (has(z.nodeLabelValue) ? z.nodeLabelValue : z.name) == (has(o.nodeLabelValue) ? o.nodeLabelValue : o.name)))",
    "a zone's volumes cannot move to other Kubernetes nodes: set its nodeLabelValue back. To move the data, add a zone \
     with another name and the new nodeLabelValue, and remove this zone",
);

/// Majorities would not overlap if nodes used different values of N.
pub const N_IS_FIXED: Check = on_change(
    "n is fixed",
    ".replication.factor",
    "self.replication.factor == oldSelf.replication.factor",
    "replication.factor is fixed when the cluster is created: set it back. For another factor, create another cluster \
     and copy the data",
);

/// §6.2, strategy 3: the ring has Q equal partitions.
pub const PARTITIONS_ARE_A_POWER_OF_TWO: Check = always(
    "partitions are a power of two",
    ".partitions",
    "self.partitions in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096, 8192, 16384, 32768, 65536]",
    "partitions must be a power of two: use 256, or 1024 if the cluster may grow past 64 nodes",
);

/// §6.2, strategy 3: Q is fixed.
pub const PARTITIONS_ARE_FIXED: Check = on_change(
    "partitions are fixed",
    ".partitions",
    "self.partitions == oldSelf.partitions",
    "partitions is fixed when the cluster is created: set it back. For more partitions, create another cluster and \
     copy the data",
);

/// Only one key may choose the image.
pub const IMAGE_OR_VERSION: Check = always(
    "image or version",
    ".image",
    "!has(self.image) || !has(self.version)",
    "image and version are both set: use either image to name a whole image, or version to choose only its release",
);

/// Nodes refuse a key of their configuration that they do not know.
pub const ACCOUNT_NEEDS_ITS_RELEASE: Check = always(
    "account needs its release",
    ".version",
    "!has(self.dynamodb) || !has(self.dynamodb.account) || !has(self.version) || !self.version.startsWith('0.5.')",
    "nodes of release 0.5 would not start with dynamodb.account: set version to 0.6.0 or later, or leave it out",
);

/// Users may not set the keys that the operator sets. Unknown keys are left to the operator to find: keys have no
/// length limit, so a regular expression over them could exceed a rule's cost limit.
pub const CONFIG_OF_OTHERS: Check = always(
    "config of others",
    ".config",
    "!has(self.config) || self.config.all(k, !k.startsWith('cluster.') && !k.startsWith('node.') && \
     !k.startsWith('tls.') && !(k in ['storage.engine', 'storage.durability', 'background.p99_target_ms', \
     'dynamodb.listen', 'dynamodb.auth', 'dynamodb.keys_dir', 'dynamodb.certificate_file', 'dynamodb.key_file']))",
    "config has a key that the operator sets: leave out cluster.*, node.* and storage.engine. Use spec.tls instead of \
     tls.*, spec.durability instead of storage.durability, spec.slo.p99Ms instead of background.p99_target_ms, and \
     spec.dynamodb for the port, keys and certificate of the DynamoDB API",
);

// At the root: changes of volumes. A user may take back a size that not all volumes have yet, and only the status has
// their actual size.

/// A lower size alone would leave the volumes as they are. Only `maxSize` moves nodes to smaller ones.
pub const VOLUMES_DO_NOT_SHRINK: Check = on_change(
    "volumes do not shrink",
    ".spec.storage.size",
    "has(self.spec.storage.maxSize) || \
     quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 || \
     (has(self.status) && has(self.status.volumeSize) && \
      quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0)",
    "a volume cannot shrink: set storage.size to at least status.volumeSize, the size that all volumes have. To \
     move the nodes to smaller volumes, also set storage.maxSize to the new size",
);

/// The same for the sizes of zones, whether the zones are listed or discovered.
pub const ZONE_VOLUMES_DO_NOT_SHRINK: Check = on_change(
    "zone volumes do not shrink",
    ".spec.zones",
    "has(self.spec.storage.maxSize) || (has(self.spec.zones) \
     ? (has(oldSelf.spec.zones) \
       ? self.spec.zones.all(z, oldSelf.spec.zones.all(o, o.name != z.name || \
         quantity(has(z.storage) && has(z.storage.size) ? z.storage.size : self.spec.storage.size).compareTo(\
         quantity(has(o.storage) && has(o.storage.size) ? o.storage.size : oldSelf.spec.storage.size)) >= 0)) \
       : self.spec.zones.all(z, \
         quantity(has(z.storage) && has(z.storage.size) ? z.storage.size : self.spec.storage.size).compareTo(\
         quantity(oldSelf.spec.storage.size)) >= 0)) \
     : (!has(oldSelf.spec.zones) || oldSelf.spec.zones.all(o, \
         quantity(self.spec.storage.size).compareTo(\
         quantity(has(o.storage) && has(o.storage.size) ? o.storage.size : oldSelf.spec.storage.size)) >= 0))) || \
     (has(self.status) && has(self.status.volumeSize) && (has(self.spec.zones) \
       ? self.spec.zones.all(z, \
         quantity(has(z.storage) && has(z.storage.size) ? z.storage.size : self.spec.storage.size).compareTo(\
         quantity(self.status.volumeSize)) >= 0) \
       : quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0))",
    "the volumes of a zone cannot shrink: set its storage.size to at least status.volumeSize, the size that all \
     volumes have. To move the nodes to smaller volumes, also set storage.maxSize. If spec.zones was not set before, \
     first list the existing zones in a separate edit",
);

// At the spec: sizes of volumes.

/// A volume above the limit would move to a new one for ever.
pub const SIZES_WITHIN_MAX: Check = always(
    "sizes within max",
    ".storage.maxSize",
    "!has(self.storage.maxSize) || !isQuantity(self.storage.maxSize) || !isQuantity(self.storage.size) || \
     (quantity(self.storage.size).compareTo(quantity(self.storage.maxSize)) <= 0 && (!has(self.zones) || \
     self.zones.all(z, !has(z.storage) || !has(z.storage.size) || \
     quantity(z.storage.size).compareTo(quantity(self.storage.maxSize)) <= 0)))",
    "storage.maxSize is less than storage.size or a zone's size, and no volume may exceed it: raise storage.maxSize, \
     or lower that size",
);

// At the spec: plaintext and buckets, before and after.

/// A node with TLS can't talk to a node without it.
pub const PLAINTEXT_IS_FIXED: Check = on_change(
    "plaintext is fixed",
    ".tls.mode",
    "(self.tls.mode == 'Plaintext') == (oldSelf.tls.mode == 'Plaintext')",
    "tls.mode cannot change to or from Plaintext, because nodes with and without TLS cannot talk to each other during \
     a rolling restart: set tls.mode back, or create another cluster with the mode that you want and copy the data",
);

/// Every cluster has the bucket `default`, and nodes never exchange its settings.
pub const BUCKET_IS_NOT_DEFAULT: Check = always(
    "bucket is not default",
    ".name",
    "self.name != 'default'",
    "the bucket named default is built in, and its settings (siblings, majorities, sloppy quorums) cannot change: give \
     your bucket another name",
);

/// §4.5.
pub const BUCKET_R_WITHIN_N: Check = always(
    "bucket r within n",
    ".buckets",
    "!has(self.buckets) || self.buckets.all(b, !has(b.r) || b.r <= self.replication.factor)",
    "a bucket's r is more than replication.factor, and a read cannot wait for more replicas than there are: choose 1 \
     to replication.factor",
);

/// §4.5.
pub const BUCKET_W_WITHIN_N: Check = always(
    "bucket w within n",
    ".buckets",
    "!has(self.buckets) || self.buckets.all(b, !has(b.w) || b.w <= self.replication.factor)",
    "a bucket's w is more than replication.factor, and a write cannot wait for more replicas than there are: choose 1 \
     to replication.factor",
);

/// The guarantees of acknowledged writes must not change. The rule includes the defaults from `replication`.
pub const BUCKETS_ARE_FIXED: Check = on_change(
    "buckets are fixed",
    ".buckets",
    "!has(self.buckets) || !has(oldSelf.buckets) || self.buckets.all(b, oldSelf.buckets.all(o, b.name != o.name || (\
     b.mode == o.mode && \
     (has(b.r) ? b.r : has(self.replication.r) ? self.replication.r : self.replication.factor / 2 + 1) == \
     (has(o.r) ? o.r : has(oldSelf.replication.r) ? oldSelf.replication.r : oldSelf.replication.factor / 2 + 1) && \
     (has(b.w) ? b.w : has(self.replication.w) ? self.replication.w : self.replication.factor / 2 + 1) == \
     (has(o.w) ? o.w : has(oldSelf.replication.w) ? oldSelf.replication.w : oldSelf.replication.factor / 2 + 1) && \
     (has(b.sloppy) ? b.sloppy : self.replication.sloppy) == (has(o.sloppy) ? o.sloppy : \
     oldSelf.replication.sloppy))))",
    "a bucket's settings cannot change: set its mode, r, w and sloppy back, or create a bucket with another name. To \
     change replication.r, w or sloppy for new buckets, write the current values into each existing bucket",
);

// At parts of the spec.

/// §4.5.
pub const R_WITHIN_N: Check = always(
    "r within n",
    ".r",
    "!has(self.r) || self.r <= self.factor",
    "replication.r is more than replication.factor, and a read cannot wait for more replicas than there are: choose 1 \
     to replication.factor, or leave it out for a majority",
);

/// §4.5.
pub const W_WITHIN_N: Check = always(
    "w within n",
    ".w",
    "!has(self.w) || self.w <= self.factor",
    "replication.w is more than replication.factor, and a write cannot wait for more replicas than there are: choose 1 \
     to replication.factor, or leave it out for a majority",
);

/// Part of the names of a StatefulSet and its pods.
pub const ZONE_NAME: Check = always(
    "zone name",
    ".name",
    "self.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')",
    "a zone's name is part of its pods' names: use the characters a-z, 0-9 and -, with no - at either end. Put the \
     zone label of the Kubernetes nodes into nodeLabelValue",
);

/// A quantity of bytes. 256 MiB are kept free, so that a full node can be mended.
pub const SIZE_IS_A_SIZE: Check = always(
    "size is a size",
    "",
    "isQuantity(self) && quantity(self).compareTo(quantity('512Mi')) >= 0",
    "a volume's size must be a number with a unit, 512Mi or more: write it like 20Gi",
);

/// Mode and Secret belong together.
pub const SECRET_IS_NAMED: Check = always(
    "secret is named",
    ".secretName",
    "self.mode != 'Secret' || has(self.secretName)",
    "tls.mode Secret takes certificates from a Secret: name it in tls.secretName",
);

/// Mode and Secret belong together.
pub const SECRET_IS_FOR_MODE_SECRET: Check = always(
    "secret is for mode secret",
    ".secretName",
    "self.mode == 'Secret' || !has(self.secretName)",
    "tls.secretName is used with tls.mode Secret only: set the mode, or leave tls.secretName out",
);

/// A token in plaintext is no secret.
pub const TOKENS_NEED_TLS: Check = always(
    "tokens need tls",
    ".clientAuth",
    "self.mode != 'Plaintext' || self.clientAuth != 'Token'",
    "tls.clientAuth Token needs TLS, because plaintext exposes tokens: choose another tls.mode, or leave \
     tls.clientAuth out",
);

/// Without a Secret of tokens, no client could authenticate with one.
pub const TOKENS_ARE_NAMED: Check = always(
    "tokens are named",
    ".tokensSecretName",
    "self.clientAuth != 'Token' || has(self.tokensSecretName)",
    "tls.clientAuth Token takes tokens from a Secret: name it in tls.tokensSecretName",
);

/// Tokens have no effect in the other modes.
pub const TOKENS_ARE_FOR_MODE_TOKEN: Check = always(
    "tokens are for client authentication by token",
    ".tokensSecretName",
    "self.clientAuth == 'Token' || !has(self.tokensSecretName)",
    "tls.tokensSecretName is used with tls.clientAuth Token only: set that, or leave tls.tokensSecretName out",
);

/// A certificate is invalid once its authority has expired.
pub const CA_OUTLIVES_CERTIFICATES: Check = always(
    "ca outlives certificates",
    ".caDays",
    "self.caDays >= 2 * self.certificateDays",
    "the certificate authority has to outlive what it signs: set tls.caDays to at least twice tls.certificateDays",
);

/// Only the operator's own authority signs certificates of clients.
pub const CLIENTS_NEED_THE_OPERATORS_CA: Check = always(
    "clients need the operator's ca",
    ".clients",
    "!has(self.clients) || self.mode == 'OperatorCA'",
    "the operator signs client certificates with tls.mode OperatorCA only: leave tls.clients out, and get client \
     certificates from the authority that signs for your nodes",
);

/// The operator can't add names to a certificate of the user's.
pub const NAMES_NEED_THE_OPERATORS_CA: Check = always(
    "names need the operator's ca",
    ".extraNames",
    "!has(self.extraNames) || size(self.extraNames) == 0 || self.mode == 'OperatorCA'",
    "the operator adds names to certificates with tls.mode OperatorCA only: leave tls.extraNames out, and put the \
     names into your own certificate",
);

/// The API server would refuse the Service.
pub const NODE_PORT_NEEDS_ITS_TYPE: Check = always(
    "node port needs its type",
    ".nodePort",
    "!has(self.nodePort) || self.type != 'ClusterIP'",
    "a Service of type ClusterIP has no node port: set type to NodePort or LoadBalancer, or leave nodePort out",
);

/// A node port would be open to all networks.
pub const RANGES_NEED_A_LOAD_BALANCER: Check = always(
    "ranges need a load balancer",
    ".loadBalancerSourceRanges",
    "!has(self.loadBalancerSourceRanges) || size(self.loadBalancerSourceRanges) == 0 || self.type == 'LoadBalancer'",
    "only a load balancer limits the networks that may connect: set type to LoadBalancer, or leave \
     loadBalancerSourceRanges out",
);

/// Labels that the operator selects by.
pub const LABELS_OF_OTHERS: Check = always(
    "labels of others",
    ".labels",
    "!has(self.labels) || self.labels.all(k, !k.startsWith('dynamo-k8s.io/') && !k.startsWith('app.kubernetes.io/'))",
    "labels that begin with dynamo-k8s.io/ or app.kubernetes.io/ are reserved for the operator: choose other names",
);

/// Annotations that the operator compares.
pub const ANNOTATIONS_OF_OTHERS: Check = always(
    "annotations of others",
    ".annotations",
    "!has(self.annotations) || self.annotations.all(k, !k.startsWith('dynamo-k8s.io/'))",
    "annotations that begin with dynamo-k8s.io/ are reserved for the operator: choose other names",
);

/// Variables that the operator sets.
pub const VARIABLES_OF_OTHERS: Check = always(
    "variables of others",
    ".env",
    "!has(self.env) || self.env.all(e, e.name != 'POD_NAME' && !e.name.startsWith('DYNAMO_NODE_'))",
    "POD_NAME and variables that begin with DYNAMO_NODE_ are reserved for the operator: write the node's settings into \
     spec.config",
);

/// The node's container.
pub const CONTAINER_OF_OTHERS: Check = always(
    "container of others",
    ".containers",
    "!has(self.containers) || self.containers.all(c, c.name != 'node')",
    "the container called node is reserved for the operator: give yours another name",
);

/// Volumes that the operator mounts.
pub const VOLUMES_OF_OTHERS: Check = always(
    "volumes of others",
    ".volumes",
    "!has(self.volumes) || self.volumes.all(v, !(v.name in ['data', 'config', 'trust', 'signer', 'tls', 'tokens', \
     'dynamodb-keys', 'dynamodb-tls']))",
    "the volumes data, config, trust, signer, tls, tokens, dynamodb-keys and dynamodb-tls are reserved for the \
     operator: give yours another name",
);

/// Each node needs an address of its own.
pub const ADVERTISED_NAMES_POD: Check = always(
    "advertised address names the pod",
    "",
    "self.contains('{pod}') && self.matches('^[-.a-zA-Z0-9{}]+:[0-9]{1,5}$')",
    "each node needs an address of its own: write it as host:port with {pod} in it, such as \
     {pod}.dynamo.example.com:7400",
);

// At spec.dynamodb.

/// Each prefix begins with itself, and must begin with no other.
pub const PREFIXES_DIFFER: Check = always(
    "prefixes differ",
    ".grants",
    "!has(self.grants) || self.grants.all(a, self.grants.exists_one(b, a.prefix.startsWith(b.prefix)))",
    "one grant's prefix begins with another's, so both namespaces would get the same tables: choose another prefix",
);

// At the region.

/// Clients sign with `local` for whichever cluster answers.
pub const REGIONS_DIFFER: Check = always(
    "regions differ",
    ".name",
    "self.name != 'local' && (!has(self.links) || self.links.all(l, l.name != self.name && l.name != 'local'))",
    "each region needs a name of its own, and `local` is reserved: rename the region or its link",
);

/// A forgotten field must not send items unencrypted.
pub const LINK_IS_SECURED: Check = always(
    "link is secured",
    ".secretName",
    "has(self.secretName) != (has(self.plaintext) && self.plaintext)",
    "a link needs either credentials or plaintext: set secretName, or plaintext: true if that cluster has no TLS",
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rule_compares_with_the_old_object_exactly_if_it_is_said_to() {
        for check in ALL {
            assert_eq!(check.rule.contains("oldSelf"), check.transition, "{}", check.name);
        }
    }

    /// A lost status may prevent only one thing: taking a change back.
    #[test]
    fn only_rules_about_changes_read_the_status_and_do_without_one() {
        for check in ALL.iter().filter(|check| check.rule.contains("status")) {
            assert!(check.transition && check.rule.contains("|| (has(self.status) &&"), "{}", check.name);
        }
    }

    #[test]
    fn every_message_says_what_to_do_on_one_line() {
        for check in ALL {
            assert!(check.message.contains(": "), "{}: first what is wrong, then what to do", check.name);
            assert!(!check.message.contains('\n') && !check.message.contains("  "), "{}", check.name);
            assert!((40..=400).contains(&check.message.len()), "{}: {}", check.name, check.message.len());
        }
    }

    #[test]
    fn names_and_messages_tell_rules_apart() {
        let mut names: Vec<_> = ALL.iter().flat_map(|check| [check.name, check.message]).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), 2 * ALL.len());
    }
}
