//! Start-time fair queueing (Goyal, Vin and Cheng 1996): the client that has been served least is next.
//!
//! A *client* is a caller, or one flow of a caller. A scheduler only orders its clients. It holds no calls, and the
//! [fair queue](crate::fair_queue) charges each client for its work.

use std::collections::BTreeSet;

/// A client's state in its [`Scheduler`].
#[derive(Default)]
pub(crate) struct Share {
    /// The work that the client has been served, in the scheduler's virtual time.
    served: u64,
    is_scheduled: bool,
}

impl Share {
    pub fn is_scheduled(&self) -> bool {
        self.is_scheduled
    }

    /// Notes that the client has left its scheduler, and was served work of this estimated cost.
    pub fn unschedule(&mut self, cost: u64) {
        self.served += cost;
        self.is_scheduled = false;
    }

    /// Replaces an estimate that was charged by the actual cost.
    pub fn correct(&mut self, estimated: u64, actual: u64) {
        self.served = (self.served + actual).saturating_sub(estimated);
    }
}

/// The clients that have waiting calls.
#[derive(Default)]
pub(crate) struct Scheduler {
    /// The start time of the client that was chosen last.
    virtual_time: u64,
    /// Each client's start time and id.
    queue: BTreeSet<(u64, u64)>,
}

impl Scheduler {
    /// Adds a client, unless it is scheduled already.
    pub fn schedule(&mut self, id: u64, share: &mut Share) {
        if share.is_scheduled {
            return;
        }
        share.is_scheduled = true;
        // A client that was idle starts at the present virtual time, so idle time earns no credit.
        share.served = share.served.max(self.virtual_time);
        self.queue.insert((share.served, id));
    }

    /// Removes the client that is next, and returns its id. Call [`Share::unschedule`] for it afterwards.
    pub fn pop(&mut self) -> Option<u64> {
        let (start_time, id) = self.queue.pop_first()?;
        self.virtual_time = start_time;
        Some(id)
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Removes all clients. Call [`Share::unschedule`] for each.
    pub fn clear(&mut self) {
        self.queue.clear();
    }
}
