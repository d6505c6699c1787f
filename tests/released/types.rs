//! Why sets, maps and counters have a service of their own (rule 13 of docs/internals/TYPES.md).

use std::path::Path;

use dynamo_test_cluster::{cluster::dynamo, nodes::Nodes};
use dynamo_wire::{
    DataType,
    v1::{CreateBucketRequest, admin_client::AdminClient, types_client::TypesClient},
};
use serde_json::json;
use tonic::{Code, Response, Status, transport::Endpoint};

use super::released;

/// The modes that a program's node makes of a map: with `Types.Create`, and with the known-bad `Admin.CreateBucket`.
fn modes_made_by(program: &Path) -> [Result<&'static str, Code>; 2] {
    let nodes = Nodes::start_as(program, 3, &json!({}), None);
    let url = format!("http://{}", nodes.endpoint("node-1"));
    let map = |name: &str| CreateBucketRequest { bucket: Some(DataType::Map.bucket(name)) };
    let answers = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let channel = Endpoint::from_shared(url).unwrap().connect_lazy();
        let mut types = TypesClient::new(channel.clone());
        let mut created = types.create(map("good")).await;
        // The nodes may not have heard of each other yet. Each attempt waits some seconds for that.
        for _ in 0..20 {
            if created.as_ref().is_err_and(|status| status.code() == Code::Unavailable) {
                created = types.create(map("good")).await;
            }
        }
        [created, AdminClient::new(channel).create_bucket(map("bad")).await]
    });
    answers.map(|answer| {
        let made = answer.as_ref().map(Response::get_ref).map_err(Status::code)?;
        Ok(made.bucket.as_ref().unwrap().mode_name())
    })
}

#[test]
fn the_release_makes_siblings_of_a_map_unless_it_is_asked_with_the_new_service() {
    assert_eq!(modes_made_by(Path::new(dynamo())), [Ok("map"), Err(Code::InvalidArgument)]);
    let Some(old) = released("a bucket of maps") else { return };
    assert_eq!(modes_made_by(&old), [Err(Code::Unimplemented), Ok("siblings")]);
}
