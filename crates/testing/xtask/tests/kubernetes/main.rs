//! Tests the charts, the manifests and the alerts with helm, kubectl, promtool and a real API server.

mod alerts;
mod charts;
mod installed;
