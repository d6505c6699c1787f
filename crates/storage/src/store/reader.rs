//! The reading threads. Each takes a question and answers it, which may wait for the disk.

use std::sync::Arc;

use flume::Receiver;

use super::{Completion, Question, Shared};
use crate::answer::answer;

/// Answers questions from the engine. On the runtime's threads instead, reads alone gained 4 percent, and half reads
/// lost 12: these threads then wait for the engine's locks and files.
pub(super) fn run<C: Completion>(shared: Arc<Shared>, questions: Receiver<Question<C>>) {
    while let Ok(Question::Read(read, completion)) = questions.recv() {
        completion.done(answer(&*shared.live.engine, &shared.live, &read));
    }
}
