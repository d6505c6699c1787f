//! Signs the pages' calls of the DynamoDB API with the user's access key, and passes them on. So a page never has the
//! secret, and the port need not allow its origin.

use std::{
    env, fs,
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    time::{Duration, UNIX_EPOCH},
};

use dynamo_client::CallerFiles;
use dynamo_dynamodb::{Operation, signature::Secret};
use reqwest::{Certificate, Client, Url, redirect::Policy};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::OnceCell;

use super::Source;
use crate::failure::Failure;

const READS: [Operation; 7] = [
    Operation::ListTables,
    Operation::DescribeTable,
    Operation::DescribeTimeToLive,
    Operation::ListTagsOfResource,
    Operation::GetItem,
    Operation::Query,
    Operation::Scan,
];
/// Even with `--write`, the console changes and deletes no table.
const WRITES: [Operation; 4] =
    [Operation::PutItem, Operation::UpdateItem, Operation::DeleteItem, Operation::ExecuteStatement];

#[derive(Deserialize)]
pub struct TableCall {
    operation: String,
    /// The node gets these as they were parsed here, so a repeated key can't mean something else to it.
    parameters: Value,
}

impl TableCall {
    pub fn only_reads(&self) -> bool {
        let verb = self.parameters["Statement"].as_str().and_then(|text| text.trim_ascii_start().get(..6));
        let selects = verb.is_some_and(|verb| verb.eq_ignore_ascii_case("SELECT"));
        READS.iter().any(|its| its.name() == self.operation)
            || self.operation == Operation::ExecuteStatement.name() && selects
    }
}

#[derive(Default)]
pub struct Tables {
    client: OnceCell<Client>,
}

impl Tables {
    /// Returns the API's answer, which may be one of its errors.
    pub async fn pass_on(&self, call: TableCall, source: &Source) -> Result<Value, Failure> {
        let operation = READS.into_iter().chain(WRITES).find(|its| its.name() == call.operation);
        let operation =
            operation.ok_or_else(|| Failure::usage("the console lacks this operation: nothing was done"))?;
        let (target, body) =
            (format!("{}_20120810.{}", operation.service(), operation.name()), call.parameters.to_string());
        let [key_id, secret] =
            ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| variable(name).unwrap_or("local".into()));
        let (secret, tls) = (Secret::new(secret), source.config()?.tls);
        let mut failure = Failure::usage(
            "the console knows no DynamoDB API of this cluster. Start it with --dynamodb-endpoint URL. In Kubernetes, \
             the cluster needs spec.dynamodb",
        );
        for mut url in source.dynamodb()? {
            let alias = rename(&mut url, tls.as_ref());
            let client = self.client.get_or_try_init(async || client(&url, alias, tls.as_ref())).await?;
            let now = UNIX_EPOCH.elapsed().unwrap_or_default();
            let headers = secret.sign(&key_id, url.authority(), &target, body.as_bytes(), now);
            let request =
                headers.into_iter().fold(client.post(url.clone()), |its, (name, value)| its.header(name, value));
            match async { request.body(body.clone()).send().await?.bytes().await }.await {
                Ok(answer) => {
                    let strange = |_| Failure::usage(format!("{url} is no DynamoDB API: check --dynamodb-endpoint"));
                    return serde_json::from_slice(&answer).map_err(strange);
                }
                Err(error) if error.is_connect() || call.only_reads() => {
                    let advice = "nothing was written; check that the nodes run, and for TLS set AWS_CA_BUNDLE";
                    failure = Failure::unavailable(format!("{url} does not answer ({}): {advice}", cause(&error)));
                }
                Err(error) => {
                    let advice = "the write may or may not have happened; read the item again";
                    return Err(Failure::unavailable(format!("{url} was lost ({}): {advice}", cause(&error))));
                }
            }
        }
        Err(failure)
    }
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), cause)
}

/// For a forwarded port: gives the URL the name that the certificate has. Returns the address that it stands for.
fn rename(url: &mut Url, tls: Option<&CallerFiles>) -> Option<IpAddr> {
    let address = url.host_str()?.parse().ok().filter(|_| url.scheme() == "https")?;
    let name = variable("DYNAMO_DYNAMODB_SERVER_NAME").or_else(|| tls?.server_name.clone())?;
    url.set_host(Some(&name)).ok().map(|()| address)
}

fn client(url: &Url, alias: Option<IpAddr>, tls: Option<&CallerFiles>) -> Result<Client, Failure> {
    let (is_plain, mut trusted) = (url.scheme() == "http", Vec::new());
    let bundles = variable("AWS_CA_BUNDLE").map(PathBuf::from).into_iter().chain(tls.map(|files| files.trust.clone()));
    for path in bundles.filter(|_| !is_plain) {
        let cannot = format!("can't read the authorities in {}", path.display());
        let pem = fs::read(&path).map_err(|error| Failure::file(&cannot, &error))?;
        let pem = dynamo_text::decode(pem).map_err(|error| Failure::usage(format!("{cannot}: {error}")))?;
        let found = Certificate::from_pem_bundle(pem.as_bytes());
        trusted.extend(found.map_err(|error| Failure::usage(format!("{cannot}: {}", cause(&error))))?);
    }
    let mut builder = Client::builder().http1_only().no_proxy().redirect(Policy::none());
    builder = builder.connect_timeout(Duration::from_secs(10)).timeout(Duration::from_secs(30));
    if is_plain || !trusted.is_empty() {
        builder = builder.tls_certs_only(trusted);
    }
    if let Some((name, address)) = url.host_str().zip(alias) {
        builder = builder.resolve(name, SocketAddr::new(address, 0));
    }
    builder.build().map_err(|error| Failure::usage(format!("can't use TLS: {}. Set AWS_CA_BUNDLE", cause(&error))))
}
