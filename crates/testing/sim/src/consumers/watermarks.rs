//! The checker `watermark`: a put's record lies in front of each watermark that was asked for after its response.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use dynamo_dynamodb_client::{host::Host, json::text};
use dynamo_dynamodb_server::{Operation, streams::Watermark};
use serde_json::{Value, json};

use super::{
    Finding,
    application::{Application, number},
    stage::Stage,
};

/// A watermark, and the puts that were acknowledged when it was asked for.
pub struct Sample {
    pub watermark: Watermark,
    pub acknowledged: BTreeSet<u64>,
}

impl Sample {
    pub async fn take(stage: &Stage, application: &Application, table: &str) -> Result<Self, Finding> {
        let table = stage.must_call(Operation::DescribeTable, &json!({ "TableName": table })).await?;
        let call = json!({ "StreamArn": table["Table"]["LatestStreamArn"], "Limit": 1, "ReturnWatermark": true });
        loop {
            let acknowledged = application.acknowledged.borrow().clone();
            match stage.call(Operation::DescribeStream, &call).await {
                Err(error) if error.is_transient() => stage.sleep(200).await,
                response => {
                    let given = response.as_ref().map_or("", |stream| text(&stream["StreamDescription"]["Watermark"]));
                    let missing = |_| Finding::new("watermark", format!("there is none in {response:?}"));
                    return Ok(Self { watermark: given.parse().map_err(missing)?, acknowledged });
                }
            }
        }
    }

    /// Reads the watermark's text by itself, so that it shares no mistake with a reader.
    fn check(&self, records: &[Value]) -> Result<(), Finding> {
        let watermark = self.watermark.to_string();
        let parse = |digits: &str| digits.parse::<u64>().expect("it is a number");
        let ends = watermark.split(['/', ',']).skip(1).filter_map(|end| end.split_once('-'));
        let ends = BTreeMap::from_iter(ends.map(|(shard, position)| (parse(shard), parse(position))));
        for change in records.iter().map(|record| &record["dynamodb"]) {
            // A sequence number has a 1, seven digits of the shard's number, and the position.
            let sequence = text(&change["SequenceNumber"]);
            let shard = parse(&sequence[1..8]);
            let is_in_front = match ends.get(&shard) {
                Some(end) => parse(&sequence[8..]) <= *end,
                None => ends.keys().any(|open| shard < *open),
            };
            if !is_in_front && number(&change["NewImage"]["v"]).is_some_and(|value| self.acknowledged.contains(&value))
            {
                return Err(Finding::new("watermark", format!("an earlier write lies behind {watermark}: {change}")));
            }
        }
        Ok(())
    }
}

#[derive(Default)]
pub struct Samples(RefCell<Vec<Sample>>);

impl Samples {
    pub async fn take_until_calm(&self, stage: &Stage, application: &Application, table: &str) -> Result<(), Finding> {
        while stage.now_ms() < stage.calm_ms {
            let sample = Sample::take(stage, application, table).await?;
            self.0.borrow_mut().push(sample);
            stage.sleep(stage.below(1000)).await;
        }
        Ok(())
    }

    pub fn check(&self, records: &[Value]) -> Result<(), Finding> {
        self.0.borrow().iter().try_for_each(|sample| sample.check(records))
    }
}
