//! `dynamo-bench typed`: compares two loads in pairs of runs whose order alternates.
//!
//! One comparison is the update of one entry in a map of 20 entries and 1 KiB, with a put of 1 KiB. The other is gets
//! and puts of 1 KiB over HTTP, with consistent GetItem and PutItem. The clients only send prepared bytes.

use std::{ops::Range, sync::Arc};

use anyhow::Result;
use futures_util::{TryStreamExt, stream};
use serde_json::{Value, json};

use super::items::{WRITERS, count};
use super::testbed::{Testbed, finish};
use super::{Lab, at_least};
use crate::drivers::dynamodb::{api::Api, http::request};
use crate::workload::{Answer, draw::fresh, draw::hex_text, repeated::repeated};
use crate::{medians::median, medians::quantile, rows::thousandths, stores::check::insist};

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Pairs of runs. They have to end within 15 minutes, as the signatures do
    #[arg(long, default_value_t = 16, value_parser = at_least(1))]
    pairs: u64,
    /// Seconds of a run
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    seconds: u64,
    /// Maps, values and items
    #[arg(long, default_value_t = 5000, value_parser = at_least(1))]
    keys: u64,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let bed = lab.start(3).await?;
    finish(&mut bed.dynamo("bucket create maps --mode=map")).await?;
    finish(&mut bed.dynamo("bucket create values --mode=last-write-wins")).await?;
    let (http, carts) = (Api::new(bed.cluster.endpoints()), || (0..flags.keys).map(|number| format!("cart-{number}")));
    let value = |method, cart: String, body: &str| request(method, &format!("/v1/buckets/values/keys/{cart}"), body);
    let update = |cart: &str, entries: Range<u32>| {
        let entries = Value::from_iter(entries.map(|number| (format!("item-{number}"), hex_text(44))));
        request("POST", &format!("/v1/buckets/maps/keys/{cart}"), &json!({ "put": entries }).to_string())
    };
    let mut plain = send_all(&http, carts().map(|cart| value("PUT", cart, &hex_text(1020))).collect()).await?;
    send_all(&http, carts().map(|cart| update(&cart, 10..30)).collect()).await?;
    let updates = carts().flat_map(|cart| (10..30).map(move |entry| update(&cart, entry..entry + 1)));
    compare(lab, flags, &bed, "update, put", [(&http, updates.collect()), (&http, plain.clone())]).await?;

    bed.api.create("carts", false, json!({})).await?;
    let call = |operation, body: Value| bed.api.node(0).signed(operation, &body.to_string());
    let put = |cart| json!({ "TableName": "carts", "Item": { "p": { "S": cart }, "v": { "S": hex_text(1020) } } });
    let mut calls = send_all(&bed.api, carts().map(|cart| call("PutItem", put(cart))).collect::<Result<_>>()?).await?;
    for cart in carts() {
        let get = json!({ "TableName": "carts", "Key": { "p": { "S": cart } }, "ConsistentRead": true });
        calls.push(call("GetItem", get)?);
        plain.push(value("GET", cart, ""));
    }
    compare(lab, flags, &bed, "http, dynamodb", [(&http, plain), (&bed.api, calls)]).await
}

async fn send_all(ports: &Api, requests: Vec<String>) -> Result<Vec<String>> {
    let send = async |at: usize| insist(|| ports.node(at).send(&requests[at])).await.map(drop);
    stream::iter((0..requests.len()).map(Ok)).try_for_each_concurrent(WRITERS, send).await?;
    Ok(requests)
}

async fn compare(lab: &Lab, flags: &Flags, bed: &Testbed, what: &str, sides: [(&Api, Vec<String>); 2]) -> Result<()> {
    let sides = sides.map(|(ports, requests)| (ports.clone(), Arc::new(requests)));
    let [mut rates, mut costs] = <[[Vec<f64>; 2]; 2]>::default();
    for side in [0, 1, 1, 0].into_iter().cycle().take(2 * flags.pairs as usize) {
        let load = repeated(WRITERS, sides[side].clone(), |(ports, requests), client| async move {
            ports.node(client).send(&requests[fresh() as usize % requests.len()]).await.map(|_| Answer::Written)
        });
        let (watch, done) = (bed.stopwatch(), count(load, flags.seconds).await?);
        rates[side].push(done as f64 / watch.seconds());
        costs[side].push(watch.cpu_us_each(done));
    }
    for (figure, runs) in [("ops_per_s", rates), ("cpu_us", costs)] {
        let ratio = |share| thousandths(quantile(runs[0].iter().zip(&runs[1]).map(|(one, other)| one / other), share));
        let [first, second] = runs.each_ref().map(|side| median(side.iter().copied()).round());
        lab.report(json!({
            "what": what, "figure": figure, "first": first, "second": second,
            "ratio": ratio(0.5), "lower_quartile": ratio(0.25), "upper_quartile": ratio(0.75),
        }))?;
    }
    Ok(())
}
