//! Holds responses back until the state that they report is durable.
//!
//! Each write stores the whole state, and several writes may be under way. The end of one write therefore says nothing
//! about a change that was made after it began.

/// The responses that wait for writes of one value in the store.
#[derive(Debug)]
pub(crate) struct HeldResponses<T> {
    responses: Vec<T>,
    writes_under_way: u32,
    /// Whether a write has failed since the last moment at which none was under way.
    has_write_failed: bool,
    /// Whether the state in memory has a change that a response waited for in vain.
    is_change_unstored: bool,
}

/// The responses whose wait has ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Released<T> {
    Durable(Vec<T>),
    NotStored(Vec<T>),
}

impl<T> Default for HeldResponses<T> {
    fn default() -> Self {
        Self { responses: Vec::new(), writes_under_way: 0, has_write_failed: false, is_change_unstored: false }
    }
}

impl<T> HeldResponses<T> {
    /// Whether all changes that responses have waited for are durable. A response without a change need not wait then.
    pub fn is_settled(&self) -> bool {
        self.responses.is_empty() && !self.is_change_unstored
    }

    pub fn is_writing(&self) -> bool {
        self.writes_under_way > 0
    }

    /// The caller must begin a write if it has changed the state, or if none is under way.
    pub fn hold(&mut self, response: T) {
        self.responses.push(response);
    }

    pub fn on_write_begun(&mut self) {
        self.writes_under_way += 1;
    }

    /// Releases no response while another write is under way.
    pub fn on_write_ended(&mut self, is_durable: bool) -> Released<T> {
        assert!(self.is_writing(), "only a write that has begun can end");
        self.writes_under_way -= 1;
        self.has_write_failed |= !is_durable;
        if self.is_writing() {
            return Released::Durable(Vec::new());
        }

        let responses = std::mem::take(&mut self.responses);
        if std::mem::take(&mut self.has_write_failed) {
            self.is_change_unstored |= !responses.is_empty();
            Released::NotStored(responses)
        } else {
            self.is_change_unstored = false;
            Released::Durable(responses)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_an_earlier_write_releases_no_later_response() {
        let mut held = HeldResponses::default();
        held.on_write_begun();
        held.hold("new start");
        held.on_write_begun();
        assert_eq!(held.on_write_ended(true), Released::Durable(vec![]));
        assert_eq!(held.on_write_ended(true), Released::Durable(vec!["new start"]));
        assert!(held.is_settled());
    }

    #[test]
    fn a_change_whose_write_has_failed_is_reported_only_after_another_write() {
        let mut held = HeldResponses::default();
        held.hold("first");
        held.on_write_begun();
        assert_eq!(held.on_write_ended(false), Released::NotStored(vec!["first"]));
        held.on_write_begun();
        assert!(!held.is_settled());
        held.hold("repeated");
        assert_eq!(held.on_write_ended(true), Released::Durable(vec!["repeated"]));
        assert!(held.is_settled());
    }
}
