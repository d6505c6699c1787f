//! Decides which operator manages a cluster if two installations watch one namespace.
//!
//! The replicas of one installation share a Lease, but two installations have two Leases. They would undo each other's
//! writes for ever, because each gives the nodes the address and the authority of its own signer. So the managing
//! operator writes its name (its *signature*) into `status.operator`, and the signature decides:
//!
//! - An operator that finds another signature replaces it with its own, and does nothing else. If its signature stays
//!   for `CLAIM_S`, the other operator is gone, and this one takes over. Otherwise it signs once more, because the
//!   other operator may have overwritten the signature without seeing it. Then it backs off, reports that, and tries
//!   again after `BACK_OFF_S`.
//! - The managing operator restores its signature, and reports the other operator.
//! - If both began at the same time, each undoes the other's signature. After `UNDONE_MAX` times within
//!   `UNDONE_WINDOW_S`, the one whose name comes last steps back.
//!
//! This avoids noise, and is not needed for safety: pods are stopped and disks deleted only in disruption slots, which
//! hold for any number of operators. All of this state is lost with the process, and begins again.

/// How long a signature has to stay before this operator takes a cluster over.
const CLAIM_S: u64 = 30;
/// How long the cache may still show the status from before this operator signed.
const STALE_S: u64 = 3;
/// How long an operator that has stepped back does nothing.
const BACK_OFF_S: u64 = 600;
/// How long another operator is reported after it last asked. It asks again within this time.
const REPORTED_S: u64 = BACK_OFF_S + 2 * CLAIM_S;
/// How often this operator's writes are undone before it concludes that another operator does it.
const UNDONE_MAX: usize = 5;
/// The period in which these are counted.
const UNDONE_WINDOW_S: u64 = 60;

/// The signature in a cluster's status.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signed<'a> {
    /// No signature: the cluster is new.
    Not,
    /// This operator's own.
    Mine,
    /// That of another operator, with its name.
    By(&'a str),
}

/// What this operator should do for a cluster now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Reconcile it. The name is that of another operator that also wants to, if there is one.
    Reconciles(Option<String>),
    /// Sign the status, and decide again after so many seconds.
    Claims(u64),
    /// Do nothing for so many seconds: its claim is not decided yet, or it has stepped back.
    Waits(u64),
    /// Step back now. The name is that of the operator that reconciles the cluster.
    StepsBack(String),
}

/// What this operator knows of others that want to reconcile one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rivals {
    state: State,
    /// When writes of this operator were undone.
    undone: Vec<u64>,
    /// The other operator that wanted to reconcile the cluster, and when it last did.
    rival: Option<(String, u64)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum State {
    #[default]
    /// This operator has not decided about the cluster yet.
    New,
    /// It has signed at `since`, and waits to see whether the signature stays.
    Claims { since: u64, is_repeated: bool },
    /// It manages the cluster.
    Reconciles,
    /// It has stepped back.
    BacksOff { until: u64 },
}

impl Rivals {
    /// Decides at each reconcile.
    pub fn decide(&mut self, own_name: &str, signed: Signed<'_>, now_s: u64) -> Verdict {
        match self.state {
            State::BacksOff { until } if now_s < until => return Verdict::Waits(until - now_s),
            State::New | State::BacksOff { .. } => {
                if let Signed::By(_) = signed {
                    self.state = State::Claims { since: now_s, is_repeated: false };
                    return Verdict::Claims(STALE_S);
                }
                self.state = State::Reconciles;
            }
            State::Claims { since, is_repeated } => match signed {
                // The cache may not show this operator's signature yet.
                Signed::By(_) if now_s < since + STALE_S => return Verdict::Waits(1),
                Signed::By(other) if is_repeated => return self.step_back(other, now_s),
                Signed::By(_) => {
                    self.state = State::Claims { since: now_s, is_repeated: true };
                    return Verdict::Claims(STALE_S);
                }
                Signed::Mine | Signed::Not if now_s < since + CLAIM_S => {
                    return Verdict::Waits((since + CLAIM_S - now_s).min(STALE_S));
                }
                Signed::Mine | Signed::Not => self.state = State::Reconciles,
            },
            State::Reconciles => {}
        }
        self.decide_as_manager(own_name, signed, now_s)
    }

    fn decide_as_manager(&mut self, own_name: &str, signed: Signed<'_>, now_s: u64) -> Verdict {
        self.undone.retain(|at| now_s < at + UNDONE_WINDOW_S);
        if let Signed::By(other) = signed {
            self.rival = Some((other.to_owned(), now_s));
            self.undone.push(now_s);
            if self.undone.len() >= UNDONE_MAX && own_name >= other {
                return self.step_back(other, now_s);
            }
        }
        let rival = self.rival.as_ref().filter(|(_, at)| now_s < at + REPORTED_S);
        Verdict::Reconciles(rival.map(|(name, _)| name.clone()))
    }

    fn step_back(&mut self, other: &str, now_s: u64) -> Verdict {
        *self = Rivals { state: State::BacksOff { until: now_s + BACK_OFF_S }, ..Rivals::default() };
        Verdict::StepsBack(other.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cluster's signature. The operators of the tests look at it every second.
    struct Cluster {
        signed: Option<String>,
        now_s: u64,
    }

    impl Cluster {
        fn decide_as_manager(&mut self, own_name: &str, rivals: &mut Rivals) -> Verdict {
            let signed = match self.signed.as_deref() {
                None => Signed::Not,
                Some(name) if name == own_name => Signed::Mine,
                Some(name) => Signed::By(name),
            };
            let verdict = rivals.decide(own_name, signed, self.now_s);
            if matches!(verdict, Verdict::Reconciles(_) | Verdict::Claims(_)) {
                self.signed = Some(own_name.to_owned());
            }
            verdict
        }
    }

    fn reconciles(verdict: &Verdict) -> bool {
        matches!(verdict, Verdict::Reconciles(_))
    }

    #[test]
    fn one_that_comes_later_steps_back_and_the_first_tells_of_it() {
        let mut cluster = Cluster { signed: None, now_s: 1 };
        let mut first = Rivals::default();
        let mut second = Rivals::default();
        assert_eq!(cluster.decide_as_manager("a/x", &mut first), Verdict::Reconciles(None));
        let mut changes = 0;
        let mut stepped_back = 0;
        for _ in 0..3600 {
            cluster.now_s += 1;
            let before = cluster.signed.clone();
            let verdict = cluster.decide_as_manager("b/x", &mut second);
            assert!(!reconciles(&verdict), "two tend it");
            stepped_back += usize::from(verdict == Verdict::StepsBack("a/x".to_owned()));
            changes += usize::from(cluster.signed != before);
            assert_eq!(cluster.decide_as_manager("a/x", &mut first), Verdict::Reconciles(Some("b/x".to_owned())));
        }
        assert!((5..=7).contains(&stepped_back) && changes == 2 * stepped_back, "{stepped_back} {changes}");
    }

    #[test]
    fn the_first_reports_another_whose_claim_it_has_overwritten_unseen() {
        let mut cluster = Cluster { signed: None, now_s: 1 };
        let mut first = Rivals::default();
        let mut second = Rivals::default();
        cluster.decide_as_manager("a/x", &mut first);
        cluster.decide_as_manager("b/x", &mut second);
        cluster.signed = Some("a/x".to_owned());
        cluster.now_s = 1 + STALE_S;
        cluster.decide_as_manager("b/x", &mut second);
        assert_eq!(cluster.decide_as_manager("a/x", &mut first), Verdict::Reconciles(Some("b/x".to_owned())));
    }

    #[test]
    fn one_takes_over_from_another_that_is_gone() {
        let mut cluster = Cluster { signed: Some("gone/x".to_owned()), now_s: 1 };
        let mut rivals = Rivals::default();
        let mut waited = 0;
        while !reconciles(&cluster.decide_as_manager("a/x", &mut rivals)) {
            cluster.now_s += 1;
            waited += 1;
        }
        assert_eq!(waited, CLAIM_S);
        // The next process of the same installation begins at once.
        assert_eq!(cluster.decide_as_manager("a/x", &mut Rivals::default()), Verdict::Reconciles(None));
    }

    #[test]
    fn of_two_that_begin_at_once_one_goes_on() {
        let mut cluster = Cluster { signed: None, now_s: 1 };
        let mut first = Rivals::default();
        let mut second = Rivals::default();
        for rivals in [&mut first, &mut second] {
            assert_eq!(rivals.decide("either", Signed::Not, 1), Verdict::Reconciles(None));
        }
        for _ in 0..60 {
            cluster.now_s += 1;
            cluster.decide_as_manager("b/x", &mut second);
            cluster.decide_as_manager("a/x", &mut first);
        }
        assert!(reconciles(&cluster.decide_as_manager("a/x", &mut first)));
        assert!(matches!(cluster.decide_as_manager("b/x", &mut second), Verdict::Waits(_)));
    }
}
