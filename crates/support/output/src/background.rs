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

use crate::{note, stream::write_whole};

/// The queue holds this much text while the reader does not read. Further text is dropped.
const ROOM_BYTES: usize = 1 << 20;
/// How long the end of a process waits for the reader.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Makes the line that reports how many lines are missing. `None`: no such line is written.
pub type Notice = Option<Box<dyn Fn(u64) -> String + Send>>;

/// The text that is to be written.
#[derive(Default)]
struct Waiting {
    text: Vec<u8>,
    /// Lines that came after `text` and found no room.
    dropped: u64,
    /// The thread is writing the text that was in the queue before.
    writing: bool,
}

#[derive(Default)]
struct Shared {
    waiting: Mutex<Waiting>,
    changed: Condvar,
    /// All lines that were dropped or could not be written.
    dropped: AtomicU64,
}

impl Shared {
    /// Ignores poisoning: a panic of another thread leaves no half-done change here.
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The sending end of the queue.
pub struct Queue(Arc<Shared>);

impl Queue {
    /// Starts the thread.
    pub fn start(to: impl Write + Send + 'static, notice: Notice) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let writer = Writer { shared: shared.clone(), to, notice, missing: 0, torn: false };
        thread::Builder::new().name("output".to_owned()).spawn(move || writer.run())?;
        Ok(Self(shared))
    }

    /// Queues text. Never waits for the reader: if there is no room, the text is dropped.
    pub fn push(&self, text: &[u8]) {
        let mut waiting = self.0.lock();
        let room = waiting.text.is_empty() || waiting.text.len() + text.len() <= ROOM_BYTES;
        // Once text was dropped, shorter text that would still fit is dropped too. Otherwise the gap would not be
        // visible.
        if room && waiting.dropped == 0 {
            waiting.text.extend_from_slice(text);
        } else {
            waiting.dropped += lines(text);
            self.0.dropped.fetch_add(lines(text), Ordering::Relaxed);
        }
        self.0.changed.notify_all();
    }

    /// Whether at least half of the room is free.
    pub fn is_roomy(&self) -> bool {
        self.0.lock().text.len() <= ROOM_BYTES / 2
    }

    /// Lines that were dropped or could not be written.
    pub fn dropped(&self) -> u64 {
        self.0.dropped.load(Ordering::Relaxed)
    }

    /// Waits until everything is written, but not long if the reader does not read.
    pub fn flush(&self) {
        let is_busy = |waiting: &mut Waiting| waiting.writing || !waiting.text.is_empty();
        drop(self.0.changed.wait_timeout_while(self.0.lock(), TIMEOUT, is_busy));
    }
}

/// The state of the thread.
struct Writer<W> {
    shared: Arc<Shared>,
    to: W,
    notice: Notice,
    /// Lines that are missing, and that were not reported yet.
    missing: u64,
    /// The last line was written only in part.
    torn: bool,
}

impl<W: Write> Writer<W> {
    fn run(mut self) {
        loop {
            let (text, dropped) = self.next();
            self.tell();
            self.missing += self.write(&text);
            self.missing += dropped;
            self.tell();
            self.shared.lock().writing = false;
            self.shared.changed.notify_all();
        }
    }

    /// Waits for text. Returns it with the number of lines that are missing after it.
    fn next(&self) -> (Vec<u8>, u64) {
        let waiting = self.shared.changed.wait_while(self.shared.lock(), |waiting| waiting.text.is_empty());
        let mut waiting = waiting.unwrap_or_else(PoisonError::into_inner);
        waiting.writing = true;
        (take(&mut waiting.text), take(&mut waiting.dropped))
    }

    /// Reports how many lines are missing, if any are.
    fn tell(&mut self) {
        if let (Some(notice), 1..) = (&self.notice, self.missing) {
            let text = notice(self.missing);
            if self.write_or_fail(text.as_bytes()).1.is_ok() {
                self.missing = 0;
            }
        }
    }

    /// Writes text. Returns how many lines of it could not be written.
    fn write(&mut self, text: &[u8]) -> u64 {
        let (written, outcome) = self.write_or_fail(text);
        let lost = lines(&text[written..]);
        self.shared.dropped.fetch_add(lost, Ordering::Relaxed);
        if let (None, Err(error)) = (&self.notice, outcome) {
            note(&error);
        }
        lost
    }

    fn write_or_fail(&mut self, text: &[u8]) -> (usize, io::Result<()>) {
        if take(&mut self.torn)
            && let (_, Err(error)) = write_whole(&mut self.to, b"\n")
        {
            self.torn = true;
            return (0, Err(error));
        }
        let (written, outcome) = write_whole(&mut self.to, text);
        self.torn = outcome.is_err() && written > 0 && text[written - 1] != b'\n';
        (written, outcome.and_then(|()| self.to.flush()))
    }
}

fn lines(text: &[u8]) -> u64 {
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
    fn what_finds_no_room_is_dropped_and_told_where_it_is_missing() {
        let (queue, takes, text) = queue();
        queue.push(b"first\n");
        while !queue.0.lock().writing {
            thread::yield_now();
        }
        let long = "x".repeat(ROOM_BYTES - 2) + "\n";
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
    fn what_can_not_be_written_is_counted_and_told_once_writing_succeeds() {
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
    fn whoever_flushes_waits_until_all_is_written() {
        let (queue, takes, text) = queue();
        drop(takes);
        (0..100).for_each(|number| queue.push(format!("{number}\n").as_bytes()));
        queue.flush();
        let read: String = text.try_iter().collect();
        assert_eq!(read.lines().count(), 100);
    }
}
