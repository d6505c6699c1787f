//! Writes to standard output and standard error without ending the process, and without blocking it while it serves.
//!
//! `println!` and `eprintln!` panic when a write fails: when the reader of a pipe is gone, or the disk is full. A lint
//! forbids them in this workspace. Use [`outln!`] for results and [`errln!`] for messages.
//!
//! A write also blocks for as long as the reader of a pipe does not read. A command may wait for its reader. A process
//! that serves must not: it calls [`in_background`] when it starts, and [`finish`] when it ends.

mod background;
pub mod help;
mod stream;

use std::{
    fmt::Arguments,
    io::{self, ErrorKind, Write},
    process::ExitCode,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use background::{Notice, Queue};
use stream::{Stream, write_whole};

/// Whether a result could not be written.
static IS_OUTPUT_LOST: AtomicBool = AtomicBool::new(false);
/// The queues of a process that serves. Until they are set, each thread writes its text itself.
static OUTPUT: OnceLock<Queue> = OnceLock::new();
static ERRORS: OnceLock<Queue> = OnceLock::new();

/// Writes a line to standard output, like `println!`. A failure does not end the process: see [`finish`].
#[macro_export]
macro_rules! outln {
    ($($arg:tt)*) => { $crate::result(::core::format_args!("{}\n", ::core::format_args!($($arg)*))) };
}

/// Writes text to standard output, like `print!`. A failure does not end the process: see [`finish`].
#[macro_export]
macro_rules! out {
    ($($arg:tt)*) => { $crate::result(::core::format_args!($($arg)*)) };
}

/// Writes a line to standard error, like `eprintln!`. A failure is ignored.
#[macro_export]
macro_rules! errln {
    ($($arg:tt)*) => { $crate::message(::core::format_args!("{}\n", ::core::format_args!($($arg)*))) };
}

/// Writes text to standard error, like `eprint!`. A failure is ignored.
#[macro_export]
macro_rules! err {
    ($($arg:tt)*) => { $crate::message(::core::format_args!($($arg)*)) };
}

/// From now on no thread waits for the reader of standard output or standard error. Call it once, at the start of a
/// process that serves (`dynamo local`, a node, an operator). Call [`finish`] as the last thing in `main`, or
/// [`flush`] before `std::process::exit`, or the last lines may be missing.
///
/// All macros of this crate, and [`Log`], then hand their text to a thread that writes it. Text that finds no room
/// while the reader does not read is dropped, and so is text that can't be written. [`lines_dropped`] counts these
/// lines. Once standard error can be written again, a line tells their number.
pub fn in_background() {
    in_background_with(|lines| format!("{lines} lines are missing here: they could not be written in time\n"));
}

/// The same, for a log with a format of its own: `notice` makes the line that tells how many lines are missing.
pub fn in_background_with(notice: impl Fn(u64) -> String + Send + 'static) {
    let start = |queue: &OnceLock<Queue>, stream, notice: Notice| {
        // If no thread can be started, each thread keeps writing its text itself.
        if queue.get().is_none()
            && let Ok(started) = Queue::start(stream, notice)
        {
            let _ = queue.set(started);
        }
    };
    start(&ERRORS, Stream::errors(), Some(Box::new(notice)));
    // Half a table is of no use, and neither is a note in the middle of it.
    start(&OUTPUT, Stream::output(), None);
}

/// What [`outln!`] calls.
pub fn result(text: Arguments<'_>) {
    let text = text.to_string();
    if let Some(queue) = OUTPUT.get() {
        return queue.push(text.as_bytes());
    }
    let mut out = io::stdout().lock();
    let written = write_whole(&mut out, text.as_bytes()).map_err(|partial| partial.error);
    if let Err(error) = written.and_then(|()| out.flush()) {
        record_lost_output(&error);
    }
}

/// What [`errln!`] calls. The text is written at once, so that lines of several processes do not mix.
pub fn message(text: Arguments<'_>) {
    write_to_stderr(text.to_string().as_bytes());
}

fn write_to_stderr(text: &[u8]) {
    match ERRORS.get() {
        Some(queue) => queue.push(text),
        None => _ = write_whole(&mut io::stderr().lock(), text),
    }
}

/// Standard error as a writer for log libraries: it never fails. Give it a whole line in one `write`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Log;

impl Write for Log {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        write_to_stderr(text);
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Whether the reader of standard error keeps up. If not, leave out the lines that matter less than others.
#[must_use]
pub fn has_room() -> bool {
    ERRORS.get().is_none_or(Queue::is_half_empty)
}

/// How many lines of standard error were dropped since the start: nothing read them, or they could not be written.
#[must_use]
pub fn lines_dropped() -> u64 {
    ERRORS.get().map_or(0, Queue::dropped)
}

/// Waits until everything is written, for a second or two at most. It does not wait for a reader that does not read.
pub fn flush() {
    for queue in [OUTPUT.get(), ERRORS.get()].into_iter().flatten() {
        queue.flush();
    }
}

/// Records that a result was not written. A reader that has closed the pipe has seen enough: that is no failure.
fn record_lost_output(error: &io::Error) {
    if error.kind() != ErrorKind::BrokenPipe && !IS_OUTPUT_LOST.swap(true, Ordering::Relaxed) {
        message(format_args!("error: the output can't be written: {error}\n"));
    }
}

/// Ends the output, and gives the exit code of the process: `code`, or a failure if a result was lost.
pub fn finish(code: ExitCode) -> ExitCode {
    flush();
    if IS_OUTPUT_LOST.load(Ordering::Relaxed) { ExitCode::FAILURE } else { code }
}
