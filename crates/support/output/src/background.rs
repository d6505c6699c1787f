//! A queue of text with a thread that writes it, so that no other thread waits for the reader.

use std::{
    io::{self, Write},
    mem::take,
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::Duration,
};

use crate::{
    record_lost_output,
    stream::{PartialWrite, write_whole},
};

/// The queue holds this much text while the reader does not read. Further text is dropped.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long the end of a process waits for the reader.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Makes the line that reports how many lines are missing. `None`: no such line is written.
pub type Notice = Option<Box<dyn Fn(u64) -> String + Send>>;

/// The text that is to be written.
#[derive(Default)]
struct Pending {
    text: Vec<u8>,
    /// Lines that came after `text` and found no room.
    dropped: u64,
    /// The thread is writing the text that was in the queue before.
    is_writing: bool,
}

#[derive(Default)]
struct Shared {
    pending: Mutex<Pending>,
    changed: Condvar,
    /// All lines that were dropped or could not be written.
    dropped: AtomicU64,
}

impl Shared {
    /// Ignores poisoning: a panic of another thread leaves no half-done change here.
    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The sending end of the queue.
pub struct Queue(Arc<Shared>);

impl Queue {
    /// Starts the thread.
    pub fn start(stream: impl Write + Send + 'static, notice: Notice) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let writer = Writer { shared: shared.clone(), stream, notice, missing: 0, has_torn_line: false };
        thread::Builder::new().name("output".to_owned()).spawn(move || writer.run())?;
        Ok(Self(shared))
    }

    /// Queues text. Never waits for the reader: if there is no room, the text is dropped.
    pub fn push(&self, text: &[u8]) {
        let mut pending = self.0.lock();
        // An empty queue takes text of any size.
        let has_room = pending.text.is_empty() || pending.text.len() + text.len() <= QUEUE_BYTES_MAX;
        // Once text was dropped, shorter text that would still fit is dropped too. Otherwise the gap would not be
        // visible.
        if has_room && pending.dropped == 0 {
            pending.text.extend_from_slice(text);
        } else {
            pending.dropped += count_lines(text);
            self.0.dropped.fetch_add(count_lines(text), Ordering::Relaxed);
        }
        self.0.changed.notify_all();
    }

    /// Whether at least half of the room is free.
    pub fn is_half_empty(&self) -> bool {
        self.0.lock().text.len() <= QUEUE_BYTES_MAX / 2
    }

    /// Lines that were dropped or could not be written.
    pub fn dropped(&self) -> u64 {
        self.0.dropped.load(Ordering::Relaxed)
    }

    /// Waits until everything is written, but not long if the reader does not read.
    pub fn flush(&self) {
        let is_busy = |pending: &mut Pending| pending.is_writing || !pending.text.is_empty();
        let _pending = self.0.changed.wait_timeout_while(self.0.lock(), FLUSH_TIMEOUT, is_busy);
    }
}

/// The state of the thread.
struct Writer<W> {
    shared: Arc<Shared>,
    stream: W,
    notice: Notice,
    /// Lines that are missing, and that were not reported yet.
    missing: u64,
    /// The last line was written only in part.
    has_torn_line: bool,
}

impl<W: Write> Writer<W> {
    fn run(mut self) {
        loop {
            let (text, dropped) = self.next();
            // The notice stands where the lines are missing: before this text if earlier writes have failed, and behind
            // it if the queue has overflowed.
            self.report_missing();
            self.missing += self.write(&text);
            self.missing += dropped;
            self.report_missing();
            self.shared.lock().is_writing = false;
            self.shared.changed.notify_all();
        }
    }

    /// Waits for text. Returns it with the number of lines that are missing after it.
    fn next(&self) -> (Vec<u8>, u64) {
        let pending = self.shared.changed.wait_while(self.shared.lock(), |pending| pending.text.is_empty());
        let mut pending = pending.unwrap_or_else(PoisonError::into_inner);
        pending.is_writing = true;
        (take(&mut pending.text), take(&mut pending.dropped))
    }

    /// Reports how many lines are missing, if any are.
    fn report_missing(&mut self) {
        if self.missing > 0
            && let Some(notice) = &self.notice
        {
            let text = notice(self.missing);
            if self.write_after_line_break(text.as_bytes()).is_ok() {
                self.missing = 0;
            }
        }
    }

    /// Writes text. Returns how many lines of it could not be written.
    fn write(&mut self, text: &[u8]) -> u64 {
        let Err(PartialWrite { written, error }) = self.write_after_line_break(text) else { return 0 };
        let lost = count_lines(&text[written..]);
        self.shared.dropped.fetch_add(lost, Ordering::Relaxed);
        // Only standard output has no notice. Its loss changes the exit code instead.
        if self.notice.is_none() {
            record_lost_output(&error);
        }
        lost
    }

    /// Writes text, and first ends a line that an earlier failure has torn.
    fn write_after_line_break(&mut self, text: &[u8]) -> Result<(), PartialWrite> {
        if self.has_torn_line {
            write_whole(&mut self.stream, b"\n")?;
            self.has_torn_line = false;
        }
        if let Err(partial) = write_whole(&mut self.stream, text) {
            self.has_torn_line = text[..partial.written].last().is_some_and(|last| *last != b'\n');
            return Err(partial);
        }
        self.stream.flush().map_err(|error| PartialWrite { written: text.len(), error })
    }
}

fn count_lines(text: &[u8]) -> u64 {
    text.iter().filter(|byte| **byte == b'\n').count() as u64
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::*;

    /// Each write waits until the test says how many bytes it takes. With 0 it fails.
    struct Pipe {
        takes: Receiver<usize>,
        read: Sender<String>,
    }

    impl Write for Pipe {
        fn write(&mut self, text: &[u8]) -> io::Result<usize> {
            match self.takes.recv().unwrap_or(usize::MAX).min(text.len()) {
                0 => Err(io::ErrorKind::StorageFull.into()),
                taken => {
                    let _ = self.read.send(String::from_utf8_lossy(&text[..taken]).into_owned());
                    Ok(taken)
                }
            }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    const ALL: usize = usize::MAX;

    fn queue() -> (Queue, Sender<usize>, Receiver<String>) {
        let (takes, to_take) = channel();
        let (read, text) = channel();
        let notice = |lines: u64| format!("{lines} missing\n");
        (Queue::start(Pipe { takes: to_take, read }, Some(Box::new(notice))).unwrap(), takes, text)
    }

    #[test]
    fn what_finds_no_room_is_dropped_and_reported_where_it_is_missing() {
        let (queue, takes, text) = queue();
        queue.push(b"first\n");
        while !queue.0.lock().is_writing {
            thread::yield_now();
        }
        let long = "x".repeat(QUEUE_BYTES_MAX - 2) + "\n";
        queue.push(long.as_bytes());
        queue.push(b"no room\nfor two\n");
        queue.push(b"\n");
        assert_eq!(queue.dropped(), 3);
        queue.flush();
        (0..3).for_each(|_| takes.send(ALL).unwrap());
        assert_eq!([text.recv().unwrap(), text.recv().unwrap()], ["first\n", long.as_str()]);
        assert_eq!(text.recv().unwrap(), "3 missing\n");
        queue.push(b"next\n");
        takes.send(ALL).unwrap();
        assert_eq!(text.recv().unwrap(), "next\n");
        assert_eq!(queue.dropped(), 3);
    }

    #[test]
    fn what_can_not_be_written_is_counted_and_reported_once_writing_succeeds() {
        let (queue, takes, text) = queue();
        queue.push(b"one\ntwo\nthree\n");
        // The pipe takes "one" and half of "two". Then the disk is full, also for the note about missing lines.
        [6, 0, 0].into_iter().for_each(|bytes| takes.send(bytes).unwrap());
        assert_eq!(text.recv().unwrap(), "one\ntw");
        drop(takes);
        queue.flush();
        queue.push(b"four\n");
        let read: Vec<String> = text.iter().take(3).collect();
        assert_eq!(read, ["\n", "2 missing\n", "four\n"]);
        assert_eq!(queue.dropped(), 2);
    }

    #[test]
    fn a_flush_waits_until_all_is_written() {
        let (queue, takes, text) = queue();
        drop(takes);
        (0..100).for_each(|number| queue.push(format!("{number}\n").as_bytes()));
        queue.flush();
        let read: String = text.try_iter().collect();
        assert_eq!(read.lines().count(), 100);
    }
}
