//! Reads the metrics of a node, ours or a peer's, in Prometheus's text format.

use anyhow::Result;

use crate::drivers::dynamodb::http::Endpoint;

/// One node's metrics at one moment.
pub struct Metrics(String);

impl Metrics {
    /// Gets `/metrics`.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn read(address: String) -> Result<Self> {
        Ok(Self(String::from_utf8(Endpoint::new(address).get("/metrics").await?.into())?))
    }

    /// The sum of a metric over all its labels. It is 0 if the node lacks the metric.
    ///
    /// # Errors
    /// A value is no number.
    pub fn sum(&self, name: &str) -> Result<f64> {
        let series = self.0.lines().filter_map(|line| line.strip_prefix(name));
        let values = series.filter(|rest| rest.starts_with([' ', '{'])).filter_map(|rest| rest.rsplit(' ').next());
        Ok(values.map(str::parse::<f64>).sum::<Result<_, _>>()?)
    }
}
