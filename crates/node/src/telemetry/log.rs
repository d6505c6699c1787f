//! The node's log: see [`dynamo_process::log`].

use std::fmt::Display;

pub use dynamo_process::log::filter;
use dynamo_process::log::{self, Format};

use crate::config::{LogConfig, LogFormat};

/// Starts the log. A second call changes nothing.
///
/// # Errors
/// The configured level is no filter.
pub fn init(config: &LogConfig) -> Result<(), String> {
    let filter = filter(&config.level).map_err(|error| format!("log.level: {error}"))?;
    let format = match config.format {
        LogFormat::Text => Format::Text,
        LogFormat::Json => Format::Json,
    };
    log::init(
        format,
        filter,
        |panic, backtrace| tracing::error!(target: "dynamo_node::telemetry", %backtrace, "{panic}"),
    );
    if let Some(doubt) = log::filter_warning(&config.level) {
        log::always(|| {
            tracing::warn!(target: "dynamo_node::telemetry", "log.level may hold back what you want to see: \
                {doubt}")
        });
    }
    Ok(())
}

/// Logs why the process ends, even if the filter hides errors.
pub fn log_fatal(error: &dyn Display) {
    log::log_fatal(|| tracing::error!(target: "dynamo_node::telemetry", "{error}"));
}
