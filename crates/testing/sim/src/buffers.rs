//! The write buffers of a simulated disk. They only count bytes, so that flushes take their time and commits wait.

use dynamo_engine::SEGMENTS;

/// The active buffer and the frozen ones.
#[derive(Clone, Default)]
pub struct Buffers {
    /// The size of a buffer. With 0, none is ever full.
    size_bytes: usize,
    active_bytes: usize,
    frozen: usize,
    /// The frozen buffers that the running flush writes.
    flushing: usize,
}

impl Buffers {
    pub fn new(size_bytes: usize) -> Self {
        Self { size_bytes, ..Self::default() }
    }

    /// Counts a commit.
    pub fn add(&mut self, bytes: usize) {
        self.active_bytes += bytes;
        if self.is_active_full() && !self.are_all_full() {
            self.active_bytes = 0;
            self.frozen += 1;
        }
    }

    fn is_active_full(&self) -> bool {
        self.size_bytes > 0 && self.active_bytes >= self.size_bytes
    }

    /// Whether the next commit has to wait for a flush.
    pub fn are_all_full(&self) -> bool {
        self.is_active_full() && self.frozen + 1 == SEGMENTS
    }

    /// Whether a second buffer waits for its flush.
    pub fn are_flushes_late(&self) -> bool {
        self.frozen > 1
    }

    pub fn is_flushing(&self) -> bool {
        self.flushing > 0
    }

    /// Begins a flush of all frozen buffers. Returns false if there are none, or a flush is under way.
    pub fn begin_flush(&mut self) -> bool {
        if self.is_flushing() {
            return false;
        }
        self.flushing = self.frozen;
        self.is_flushing()
    }

    pub fn end_flush(&mut self) {
        self.frozen -= std::mem::take(&mut self.flushing);
        self.add(0);
    }
}
