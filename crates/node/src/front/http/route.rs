//! Reads what a method and a URL ask for.

use bytes::Bytes;
use dynamo_admission::Right;
use dynamo_bucket_requests::buckets::check_name;
use dynamo_version::text;
use http::{Method, StatusCode, Uri};
use percent_encoding::percent_decode_str;

use super::problem::Problem;

/// The names are those of `openapi.yaml`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    DescribeApi,
    ListBuckets,
    DescribeBucket,
    ListKeys,
    GetKey,
    PutKey,
    UpdateKey,
    DeleteKey,
}

impl Operation {
    /// Its name in logs.
    pub fn name(self) -> &'static str {
        match self {
            Self::DescribeApi | Self::ListBuckets | Self::DescribeBucket => "describe",
            Self::ListKeys => "list",
            Self::GetKey => "get",
            Self::PutKey | Self::UpdateKey | Self::DeleteKey => "put",
        }
    }

    pub fn right(self) -> Right {
        match self {
            Self::DescribeApi | Self::ListBuckets | Self::DescribeBucket | Self::GetKey => Right::Read,
            Self::ListKeys => Right::List,
            Self::PutKey | Self::UpdateKey | Self::DeleteKey => Right::Write,
        }
    }

    fn parameters(self) -> &'static [&'static str] {
        match self {
            Self::DescribeApi | Self::ListBuckets | Self::DescribeBucket => &[],
            Self::ListKeys => &["prefix", "cursor"],
            Self::GetKey => &["r"],
            Self::PutKey => &["w"],
            Self::UpdateKey | Self::DeleteKey => &["r", "w"],
        }
    }
}

/// What a URL names in its path and its query. A field that it does not name is empty, or 0.
#[derive(Default)]
pub(super) struct Parameters {
    pub bucket: String,
    pub key: Bytes,
    pub prefix: Bytes,
    pub cursor: Bytes,
    pub r: u32,
    pub w: u32,
}

pub(super) fn parse(method: &Method, uri: &Uri) -> Result<(Operation, Parameters), Problem> {
    let mut parts = uri.path().strip_prefix("/v1/").unwrap_or_default().splitn(4, '/');
    let first = parts.next();
    let bucket = parts.next();
    let third = parts.next();
    let key = parts.next();
    let read_operation = match (first, bucket, third, key) {
        (Some("openapi.json"), None, ..) => Operation::DescribeApi,
        (Some("buckets"), None, ..) => Operation::ListBuckets,
        (Some("buckets"), _, None, _) => Operation::DescribeBucket,
        (Some("buckets"), _, Some("keys"), None) => Operation::ListKeys,
        (Some("buckets"), _, Some("keys"), _) => Operation::GetKey,
        _ => {
            let advice = "use /v1/buckets/BUCKET/keys/KEY, or another port for the DynamoDB API and for probes";
            return Err(Problem::invalid("this port has no such path", advice).with_status(StatusCode::NOT_FOUND));
        }
    };
    let operation = match (method, key) {
        (&Method::GET | &Method::HEAD, _) => read_operation,
        (&Method::PUT, Some(_)) => Operation::PutKey,
        (&Method::POST, Some(_)) => Operation::UpdateKey,
        (&Method::DELETE, Some(_)) => Operation::DeleteKey,
        _ => {
            let methods = if key.is_some() { "GET, HEAD, PUT, POST, DELETE" } else { "GET, HEAD" };
            let problem = Problem::invalid(format!("this path takes no {method}"), &format!("use one of {methods}"));
            return Err(Problem { methods: Some(methods), ..problem.with_status(StatusCode::METHOD_NOT_ALLOWED) });
        }
    };

    if let Some(bucket) = bucket {
        check_name(bucket)?;
    }
    let bucket = bucket.unwrap_or_default().to_owned();
    let key = percent_decode(key.unwrap_or_default())?;
    let mut parameters = Parameters { bucket, key, ..Parameters::default() };
    for pair in uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        parameters.set(name, value, operation.parameters())?;
    }
    Ok((operation, parameters))
}

impl Parameters {
    /// An unknown parameter may be the rest of a key with a question mark, so it is refused.
    fn set(&mut self, name: &str, value: &str, known: &[&str]) -> Result<(), Problem> {
        let replicas = || {
            let wrong = || Problem::invalid(format!("{name}={value:.40} is no number of replicas"), "give 1 to N");
            value.parse().ok().filter(|replicas| *replicas > 0).ok_or_else(wrong)
        };
        let damaged = || Problem::invalid("the cursor is damaged", "pass it as the last page gave it");
        let is_known = known.contains(&name);
        match name {
            "r" if is_known => self.r = replicas()?,
            "w" if is_known => self.w = replicas()?,
            "prefix" if is_known => self.prefix = percent_decode(&value.replace('+', " "))?,
            "cursor" if is_known => self.cursor = text::decode(value).ok_or_else(damaged)?.into(),
            _ => {
                let known = if known.is_empty() { "none".to_owned() } else { known.join(" and ") };
                let what = format!("this call has no parameter \"{name:.40}\"");
                return Err(Problem::invalid(what, &format!("it takes {known}, and a ? in a key is %3F")));
            }
        }
        Ok(())
    }
}

/// A stray percent sign shows a client that does not encode its keys, and would mix up others.
fn percent_decode(text: &str) -> Result<Bytes, Problem> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return Err(Problem::invalid("the URL has a % without two hexadecimal digits", "write a percent sign as %25"));
    }
    Ok(percent_decode_str(text).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// The tests of the process compare each response with the file, too.
    #[test]
    fn the_openapi_file_has_each_operation_with_its_parameters_and_no_other() {
        let (api, mut described): (Value, _) = (serde_yaml::from_str(super::super::OPENAPI).unwrap(), 0);
        for (path, item) in api["paths"].as_object().unwrap() {
            for method in [Method::GET, Method::PUT, Method::POST, Method::DELETE, Method::PATCH, Method::OPTIONS] {
                let uri = path.replace(['{', '}'], "").parse().unwrap();
                let value = &item[method.as_str().to_lowercase()];
                let served = parse(&method, &uri).ok().map(|(operation, _)| operation);
                assert_eq!(served.map(|served| format!("{served:?}")).as_deref(), value["operationId"].as_str());
                let parameters = value["parameters"].as_array().into_iter().flatten();
                let parameters = parameters.map(|one| api.pointer(&one["$ref"].as_str().unwrap()[1..]).unwrap());
                let names = parameters.filter(|one| one["in"] == "query").map(|one| one["name"].as_str().unwrap());
                assert_eq!(Vec::from_iter(names), served.map_or(&[][..], Operation::parameters), "{method} {path}");
                described += u8::from(served.is_some());
            }
        }
        assert_eq!(described, Operation::DeleteKey as u8 + 1);
    }
}
