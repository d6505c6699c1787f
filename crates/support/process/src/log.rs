//! The log: lines on standard error, as text or JSON. Panics and the errors of libraries go through it, too.
//!
//! No thread that logs waits for the reader of the log: see `dynamo_output::in_background`.

use std::{
    backtrace::Backtrace,
    io::{self, Write},
    panic::PanicHookInfo,
    sync::{Arc, Mutex, OnceLock, PoisonError},
};

use tracing::{Subscriber, subscriber::with_default};
use tracing_log::{LogTracer, log};
use tracing_subscriber::{EnvFilter, filter::LevelFilter, fmt, fmt::MakeWriter};

/// The format of a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Format {
    /// For people.
    #[default]
    Text,
    /// A JSON object a line.
    Json,
}

/// The format of this process's log.
static FORMAT: OnceLock<Format> = OnceLock::new();

/// Starts the log. A second call changes nothing. `panicked` logs a panic. The caller provides it, so that the line
/// has the caller's log target.
pub fn init(format: Format, filter: EnvFilter, panicked: fn(&PanicHookInfo<'_>, Backtrace)) {
    if FORMAT.set(format).is_err() {
        return;
    }
    dynamo_output::in_background_with(move |lines| missing_lines_notice(format, lines));
    let _ = tracing::subscriber::set_global_default(subscriber(format, filter, || dynamo_output::Log));
    // fjall tells only this way which file it can't read. Lower levels are of no use to operators. The engine itself
    // logs a merge that has failed, and lsm-tree would also log each one that was stopped.
    let _ = LogTracer::builder().with_max_level(log::LevelFilter::Error).ignore_crate("lsm_tree::compaction").init();
    std::panic::set_hook(Box::new(move |panic| {
        always(|| panicked(panic, Backtrace::capture()));
        // The process may end right after this.
        dynamo_output::flush();
    }));
}

/// Logs why the process ends, whatever the filter is, and returns once the line is written. It does not wait for a
/// reader that does not read.
pub fn log_fatal(log: impl Fn()) {
    // Makes room, in case the reader is only slow.
    dynamo_output::flush();
    always(log);
    dynamo_output::flush();
}

/// Logs a warning or an error, whatever the filter is.
pub fn always(log: impl Fn()) {
    let format = FORMAT.get().copied().unwrap_or_default();
    with_default(subscriber(format, warnings_and_errors(), || dynamo_output::Log), log);
}

/// The line that reports how many lines are missing, in the log's own format.
fn missing_lines_notice(format: Format, lines: u64) -> String {
    let line = Line::default();
    let writer = line.clone();
    with_default(subscriber(format, warnings_and_errors(), move || writer.clone()), || {
        tracing::warn!(lines, "lines of this log are missing here: they could not be written in time");
    });
    let text = line.0.lock().unwrap_or_else(PoisonError::into_inner);
    String::from_utf8_lossy(&text).into_owned()
}

fn warnings_and_errors() -> EnvFilter {
    EnvFilter::default().add_directive(LevelFilter::WARN.into())
}

fn subscriber<W>(format: Format, filter: EnvFilter, writer: W) -> Box<dyn Subscriber + Send + Sync>
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let builder = fmt().with_env_filter(filter).with_writer(writer).with_ansi(false);
    match format {
        Format::Text => Box::new(builder.finish()),
        Format::Json => Box::new(builder.json().finish()),
    }
}

/// A line in memory.
#[derive(Clone, Default)]
struct Line(Arc<Mutex<Vec<u8>>>);

impl Write for Line {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(text);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Parses a level, or a filter in the syntax of `tracing`: `info,dynamo_node::handoff=debug`.
///
/// # Errors
/// The text is no filter. The message shows what one looks like.
pub fn filter(level: &str) -> Result<EnvFilter, String> {
    let parts: Vec<&str> = level.split(',').map(str::trim).filter(|part| !part.is_empty()).collect();
    let invalid = |why: &str| {
        format!(
            "{level:?} {why}; expected error, warn, info, debug, trace or off, or a filter like info,dynamo_node=debug"
        )
    };
    if parts.is_empty() {
        return Err(invalid("names no level"));
    }
    // `EnvFilter` reads a single word as the name of a module. So a misspelt level would silence all other modules.
    let is_word = |part: &str| !part.contains(['=', '[', ':']);
    if let Some(word) = parts.iter().find(|part| is_word(part) && part.parse::<LevelFilter>().is_err()) {
        return Err(invalid(&format!("has the unknown level {word:?}")));
    }
    // Joined without spaces, because the parser of `EnvFilter` would read a leading space as a part of the name.
    EnvFilter::try_new(parts.join(",")).map_err(|error| invalid(&format!("is no filter ({error})")))
}

/// A warning about a valid filter that may hide more than its author wants.
pub fn filter_warning(level: &str) -> Option<String> {
    let targets = level.split(',').map(|part| part.split(['=', '[']).next().unwrap_or_default().trim());
    let modules = targets.filter(|target| !target.is_empty() && target.parse::<LevelFilter>().is_err());
    for module in modules {
        if module.contains('-') {
            return Some(format!("no module is called {module:?}: names of modules have _ in place of -"));
        }
        if !level.contains('=') {
            return Some(format!("{module:?} is no level, and is taken for a module"));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_and_filters_are_taken_and_misspelt_ones_are_not() {
        for good in
            ["info", "INFO", "off", " warn ", "info, dynamo_node=debug", "dynamo_node::link=trace,warn", "[span]=debug"]
        {
            assert!(filter(good).is_ok(), "{good}");
        }
        for bad in ["", ",", "inof", "info,loud", "dynamo_node=loud", "info=debug=x", "a[b", "info, é=é", "=", "☃"]
        {
            let error = filter(bad).unwrap_err();
            assert!(error.contains("expected error, warn"), "{error}");
        }
    }

    #[test]
    fn arbitrary_filters_never_panic() {
        dynamo_test_support::fuzz::with_random_bytes(5_000, |bytes| {
            let level = String::from_utf8_lossy(bytes);
            let _ = (filter(&level), filter_warning(&level));
        });
    }

    #[test]
    fn filters_that_silence_nearly_all_get_a_warning() {
        for good in ["info", "off", "warn,dynamo_node=debug", "dynamo_node::link=trace", "[span]=debug", ""] {
            assert_eq!(filter_warning(good), None, "{good}");
        }
        assert!(filter_warning("info,dynamo-node=debug").unwrap().contains("\"dynamo-node\""));
        assert!(filter_warning("inof").unwrap().contains("no level"));
    }

    #[test]
    fn the_line_about_missing_lines_has_the_logs_format() {
        let text = missing_lines_notice(Format::Text, 17);
        assert!(text.contains(" WARN ") && text.trim_end().ends_with("lines=17") && text.ends_with('\n'), "{text}");
        let json = missing_lines_notice(Format::Json, 17);
        assert!(json.starts_with('{') && json.contains(r#""lines":17"#) && json.ends_with("}\n"), "{json}");
    }
}
