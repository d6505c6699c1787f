//! The reading threads. Each takes a question and answers it, which may wait for the disk.
//!
//! A question that meets many deleted keys moves to one further thread, so that it holds up no others. That thread
//! works on its questions in turns, and remembers where the deleted keys are ([`Effort`]).

use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering},
};

use flume::{Receiver, Sender};

use super::{Completion, Outcome, Question, Read, Shared};
use crate::{answer::answer, engine::Effort, error::StoreError};

/// Writes into a range can undo what an attempt has learnt. The last attempt has no limit.
const ATTEMPTS_MAX: usize = 10_000;

/// Answers questions from the engine. On the runtime's threads instead, reads alone gained 4 percent, and half reads
/// lost 12: these threads then wait for the engine's locks and files.
pub(super) fn run<C: Completion>(shared: Arc<Shared>, questions: Receiver<Question<C>>, long: Sender<(Read, C)>) {
    while let Ok(Question::Read(read, completion)) = questions.recv() {
        if let Some(result) = Effort::Short.attempt(|| read_now(&shared, &read)) {
            completion.done(result);
            continue;
        }
        shared.live.counters.long_reads.fetch_add(1, Ordering::Relaxed);
        // If that queue is full, this thread waits, and `reads` fills up behind it.
        if let Err(flume::SendError((read, completion))) = long.send((read, completion)) {
            completion.done(read_now(&shared, &read));
        }
    }
}

/// Ends when all other reading threads have ended, and their questions are answered.
pub(super) fn run_long<C: Completion>(shared: Arc<Shared>, questions: Receiver<(Read, C)>) {
    let mut begun = VecDeque::new();
    loop {
        let room = shared.settings.queue_ops.saturating_sub(begun.len());
        begun.extend(questions.try_iter().take(room).map(|question| (question, 1)));
        let Some(((read, completion), attempt)) = begun.pop_front().or_else(|| Some((questions.recv().ok()?, 1)))
        else {
            return;
        };
        let answer = || read_now(&shared, &read);
        match if attempt < ATTEMPTS_MAX { Effort::Long.attempt(answer) } else { Some(answer()) } {
            Some(result) => completion.done(result),
            None => begun.push_back(((read, completion), attempt + 1)),
        }
    }
}

fn read_now(shared: &Shared, read: &Read) -> Result<Outcome, StoreError> {
    answer(&*shared.live.engine, &shared.live, read)
}
