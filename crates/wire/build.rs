//! Generates the messages and services from proto/ with protox: no protoc binary is needed.

use std::{env, error::Error, fs, path::PathBuf};

use prost::Message as _;

const FILES: [&str; 15] = [
    "dynamo/v1/kv.proto",
    "dynamo/v1/admin.proto",
    "dynamo/v1/tables.proto",
    "dynamo/v1/records.proto",
    "dynamo/v1/ring.proto",
    "dynamo/v1/replica.proto",
    "dynamo/v1/gossip.proto",
    "dynamo/v1/scan_peer.proto",
    "dynamo/v1/buckets.proto",
    "dynamo/v1/compaction.proto",
    "dynamo/v1/dynamodb_admin.proto",
    "dynamo/v1/insight.proto",
    "dynamo/v1/types.proto",
    "dynamo/v1/doors.proto",
    "dynamo/v1/regions.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let mut descriptors = protox::compile(FILES, ["proto"])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("dynamo_descriptor.bin"), descriptors.encode_to_vec())?;
    // `BucketMode` is a part of the client library's released API, and a new variant would break programs that match
    // on it. So Rust has `Bucket::is_table` and `Bucket::data_type`. Reflection and other languages see the values.
    for known in descriptors.file.iter_mut().flat_map(|file| &mut file.enum_type) {
        known.value.retain(|value| !value.name().starts_with("BUCKET_MODE_") || value.number() <= 2);
    }
    // The boxes keep the messages of gets and puts small.
    tonic_prost_build::configure()
        .bytes(".")
        .btree_map(".dynamo.v1.TypedValue")
        .btree_map(".dynamo.v1.UpdateRequest")
        .boxed(".dynamo.v1.SessionRequest.request.update")
        .boxed(".dynamo.v1.SessionResponse.response.fetch")
        .boxed(".dynamo.v1.ForwardedUpdate.update")
        .compile_fds(descriptors)?;
    Ok(())
}
