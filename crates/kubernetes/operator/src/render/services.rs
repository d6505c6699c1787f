//! The Services by which nodes are found. Nodes find each other whether they are ready or not. Clients find only
//! ready ones.

use std::collections::BTreeMap;

use dynamo_crd::{ServiceType, TlsMode, names};
use k8s_openapi::{
    api::core::v1::{Service, ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{CLIENT_PORT, DYNAMODB_PORT, HTTP_PORT, LABEL_SERVICE, PEER_PORT, RenderInputs, pod::non_empty};

/// The headless Service, which gives each node its stable host name. Nodes that are not ready are included, because
/// they have to find each other to form a quorum.
pub(super) fn nodes(inputs: &RenderInputs<'_>) -> Service {
    let cluster = inputs.resource();
    let mut service = service(inputs, names::nodes_service(&cluster), "nodes");
    service.spec = Some(ServiceSpec {
        cluster_ip: Some("None".to_owned()),
        publish_not_ready_addresses: Some(true),
        selector: Some(names::selector(&cluster)),
        ports: Some(vec![port("client", CLIENT_PORT), port("peer", PEER_PORT), port("http", HTTP_PORT)]),
        ..ServiceSpec::default()
    });
    service
}

/// The Service for clients, load balancers and meshes. It also has the DynamoDB API, because the certificates that
/// nodes already have include its name.
pub(super) fn clients(inputs: &RenderInputs<'_>) -> Service {
    let cluster = inputs.resource();
    let clients = &inputs.cluster.spec.clients;
    let mut service = service(inputs, names::client_service(&cluster), "clients");
    service.metadata.annotations = non_empty(clients.service_annotations.clone());
    let grpc = ServicePort { app_protocol: Some(protocol(inputs).to_owned()), ..port("client", CLIENT_PORT) };
    // The target is a port's name. So while the API is turned on, only restarted pods get its requests.
    let dynamodb = inputs.dynamodb_port().map(|number| port("dynamodb", number));
    service.spec = Some(ServiceSpec {
        type_: Some(type_of(clients.service_type).to_owned()),
        selector: Some(client_selector(inputs)),
        traffic_distribution: distribution(inputs),
        ports: Some([grpc].into_iter().chain(dynamodb).collect()),
        ..ServiceSpec::default()
    });
    service
}

/// The Service with only the DynamoDB API, if the spec asks for it.
pub(super) fn dynamodb(inputs: &RenderInputs<'_>) -> Option<Service> {
    let wanted = inputs.cluster.spec.dynamodb.as_ref()?.service.as_ref()?;
    let mut service = service(inputs, names::dynamodb_service(&inputs.resource()), "dynamodb");
    service.metadata.annotations = non_empty(wanted.annotations.clone());
    service.spec = Some(ServiceSpec {
        type_: Some(type_of(wanted.type_).to_owned()),
        selector: Some(client_selector(inputs)),
        traffic_distribution: distribution(inputs),
        ports: Some(vec![ServicePort {
            node_port: wanted.node_port.map(i32::from),
            ..port("dynamodb", DYNAMODB_PORT)
        }]),
        load_balancer_source_ranges: non_empty(wanted.load_balancer_source_ranges.clone()),
        ..ServiceSpec::default()
    });
    Some(service)
}

/// The Service's `trafficDistribution`. `PreferSameZone` means the same, but only since Kubernetes 1.34.
fn distribution(inputs: &RenderInputs<'_>) -> Option<String> {
    let is_wanted = inputs.cluster.spec.clients.prefer_zone.unwrap_or(true);
    (inputs.traffic_distribution && is_wanted).then(|| "PreferClose".to_owned())
}

/// The selector of the pods that clients may reach.
fn client_selector(inputs: &RenderInputs<'_>) -> BTreeMap<String, String> {
    let mut selector = names::selector(&inputs.resource());
    if inputs.restoring {
        // No pod has this label. So clients do not see a half-filled cluster, and a Service keeps its address.
        selector.insert("dynamo-k8s.io/closed".to_owned(), "until-restored".to_owned());
    }
    selector
}

/// The protocol that a mesh or a load balancer is told for the clients' port. With TLS this must not be gRPC, or a
/// mesh would take the connection for plaintext.
fn protocol(inputs: &RenderInputs<'_>) -> &'static str {
    if inputs.cluster.spec.tls.mode == TlsMode::Plaintext { "grpc" } else { "tcp" }
}

fn service(inputs: &RenderInputs<'_>, name: String, role: &str) -> Service {
    let mut metadata = inputs.metadata(name);
    let labels = metadata.labels.get_or_insert_with(BTreeMap::new);
    labels.insert(LABEL_SERVICE.to_owned(), role.to_owned());
    Service { metadata, ..Service::default() }
}

fn port(name: &str, number: i32) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port: number,
        protocol: Some("TCP".to_owned()),
        target_port: Some(IntOrString::String(name.to_owned())),
        ..ServicePort::default()
    }
}

fn type_of(service: ServiceType) -> &'static str {
    match service {
        ServiceType::ClusterIP => "ClusterIP",
        ServiceType::NodePort => "NodePort",
        ServiceType::LoadBalancer => "LoadBalancer",
    }
}
