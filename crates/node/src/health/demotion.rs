//! Whether this node is demoted, and when it then ends a client's connection.
//!
//! A load balancer moves only new connections. So a demoted node ends those that it has, each at a moment at which no
//! request is lost. A client comes back if it names this node, or if its balancer has not noticed yet. Each of its
//! connections then lasts as long as the demotion had before it, so that its handshakes soon become rare.

use std::time::Duration;

use arc_swap::ArcSwapOption;
use tokio::time::Instant;

/// A connection that was opened during the demotion lasts at least this long.
const AGE_MIN: Duration = Duration::from_secs(1);

/// When this node was demoted, if it is. Each call of a client reads it, without a lock.
#[derive(Default)]
pub struct Demotion(ArcSwapOption<Instant>);

impl Demotion {
    pub(super) fn set(&self, is_demoted: bool) {
        if is_demoted != self.is_demoted() {
            self.0.store(is_demoted.then(|| Instant::now().into()));
        }
    }

    /// Whether this node is demoted.
    pub fn is_demoted(&self) -> bool {
        self.0.load().is_some()
    }

    /// Whether a connection that was opened at this time has to end now.
    pub fn ends_connection(&self, opened: Instant) -> bool {
        let Some(since) = self.0.load().as_deref().copied() else { return false };
        opened < since || opened.elapsed() >= AGE_MIN.max(opened - since)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_comes_back_is_sent_away_ever_more_rarely() {
        let demotion = Demotion::default();
        let mut opened = Instant::now();
        advance(AGE_MIN).await;
        assert!(!demotion.ends_connection(opened));

        let mut ended_at_s = Vec::new();
        for second in 0..100 {
            demotion.set(true);
            if demotion.ends_connection(opened) {
                ended_at_s.push(second);
                opened = Instant::now();
                assert!(!demotion.ends_connection(opened));
            }
            advance(Duration::from_secs(1)).await;
        }
        assert_eq!(ended_at_s, [0, 1, 2, 4, 8, 16, 32, 64]);

        demotion.set(false);
        advance(Duration::from_secs(3600)).await;
        assert!(!demotion.ends_connection(opened));
    }
}
