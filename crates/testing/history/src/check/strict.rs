//! In strict buckets with R + W > N, clients read their writes (§4.5). A read that begins after a write was
//! acknowledged finds this write, or one that follows it.

use super::{Evidence, Violation};

pub fn check(evidence: &Evidence<'_>) -> Option<Violation> {
    // A lost disk takes one of the W copies with it. That alone breaks no promise: the replica answers no strict read
    // before it is filled again by the other replicas.
    if evidence.terms.may_lose {
        return None;
    }
    let history = evidence.history;
    let has_overlapping_quorums = |key: u16| {
        let bucket = evidence.bucket(key);
        let n = evidence.terms.replication;
        let (r, w) = bucket.quorums(n);
        bucket.strict && !bucket.last_write_wins && r + w > n
    };
    history.reads.iter().filter(|read| has_overlapping_quorums(read.key)).find_map(|read| {
        let is_promised = |id: &&u32| {
            let write = history.write(**id);
            !write.delete
                && write.is_acknowledged_before(read.began_us)
                && !history.has_lost_a_copy(**id, read.ended_us)
        };
        let mut expected = evidence.writes(read.key).iter().filter(is_promised).peekable();
        expected.peek()?;
        let past = evidence.covered_by(read.key, &read.found);
        let missed = expected.find(|write| past.binary_search(write).is_err())?;
        let what = format!(
            "client-{} read {:?} at {:.3} s, and write {missed} had been acknowledged before it asked",
            read.client,
            read.found,
            read.ended_us as f64 / 1e6
        );
        Some(Violation::new("strict", Some(read.key), what))
    })
}

#[cfg(test)]
mod tests {
    use super::{
        super::tests::{ending, terms},
        *,
    };
    use crate::{
        history::{ReadRecord, tests as histories},
        terms::Bucket,
    };

    #[test]
    fn a_stale_read_is_noticed_where_none_may_be() {
        let strict = terms(Bucket::STRICT);
        let sloppy = terms(Bucket::DEFAULT);
        let weak = terms(Bucket { r: Some(1), ..Bucket::STRICT });
        // The three writes are acknowledged at 5, 15 and 25.
        let mut history = histories::history(&[&[], &[0], &[]]);
        let read = |began_us, found: &[u32]| ReadRecord {
            client: 0,
            key: 0,
            began_us,
            ended_us: began_us + 1,
            found: found.into(),
            strange: vec![],
        };
        history.reads = vec![read(4, &[]), read(14, &[0]), read(20, &[1]), read(24, &[1, 2]), read(30, &[1, 2])];
        let end = ending(&[1, 2]);
        assert_eq!(check(&Evidence::new(&strict, &history, &end)), None);
        history.reads.push(read(16, &[0]));
        assert!(check(&Evidence::new(&strict, &history, &end)).unwrap().what.contains("write 1"));
        assert_eq!(check(&Evidence::new(&sloppy, &history, &end)), None);
        assert_eq!(check(&Evidence::new(&weak, &history, &end)), None);
        for (write, lost_us, excuses) in [(0, 15, false), (1, 18, false), (1, 15, true)] {
            history.lost_copies = [(write, lost_us)].into();
            assert_eq!(check(&Evidence::new(&strict, &history, &end)).is_none(), excuses);
        }
    }
}
