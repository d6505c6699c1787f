//! The decision whether an attempt writes (TABLES.md, "Replication", rule 13), in every order in which attempts can
//! arrive.
//!
//! A process and its clone each make one call with the same body. Each call has a first attempt, a proxy's copy of
//! that, and a retry. Any of them may be lost or throttled before it reaches the leader, which forgets nothing here.

/// Where a client's invocation ids come from.
#[derive(Clone, Copy, PartialEq)]
enum Generator {
    /// The system's random source, so the two calls have different ids. The listener lists such clients.
    System,
    /// A generator in the process, so the clone has the same id.
    Seeded,
}

#[derive(Clone, Copy, PartialEq)]
enum KnownBad {
    ListsEachClient,
    BelievesTheCounter,
}

#[derive(Debug, Clone, Copy)]
struct Attempt {
    call: usize,
    is_retry: bool,
}

#[derive(Debug, PartialEq)]
enum Wrong {
    AcknowledgedWriteIsLost,
    ListedClientWritesTwice,
}

/// What the leader makes of the attempts that reach it in this order.
fn judge(arrived: &[Attempt], generator: Generator, known_bad: Option<KnownBad>) -> Result<(), Wrong> {
    let has_id = generator == Generator::System || known_bad == Some(KnownBad::ListsEachClient);
    let mut records = Vec::new();
    let mut writes = [0; 2];
    for &Attempt { call, is_retry } in arrived {
        let id = if generator == Generator::System { call } else { 0 };
        let may_use_record = has_id && (is_retry || known_bad != Some(KnownBad::BelievesTheCounter));
        if !(may_use_record && records.contains(&id)) {
            writes[call] += 1;
            records.push(id);
        }
        // The attempt is acknowledged here.
        if writes[call] == 0 {
            return Err(Wrong::AcknowledgedWriteIsLost);
        }
        if writes[call] > 1 && generator == Generator::System {
            return Err(Wrong::ListedClientWritesTwice);
        }
    }
    Ok(())
}

/// Tries `arrived`, and each way in which some of the other attempts can follow.
fn explore(
    arrived: &[Attempt],
    others: &[Attempt],
    generator: Generator,
    known_bad: Option<KnownBad>,
) -> Result<(), Wrong> {
    judge(arrived, generator, known_bad)?;
    for next in 0..others.len() {
        let mut rest = others.to_vec();
        let arrived = [arrived, &[rest.remove(next)]].concat();
        explore(&arrived, &rest, generator, known_bad)?;
    }
    Ok(())
}

fn check(known_bad: Option<KnownBad>) -> Result<(), Wrong> {
    let attempts = [0, 1].map(|call| [false, false, true].map(|is_retry| Attempt { call, is_retry })).concat();
    [Generator::System, Generator::Seeded]
        .into_iter()
        .try_for_each(|generator| explore(&[], &attempts, generator, known_bad))
}

#[test]
fn no_call_is_lost_and_that_of_a_listed_client_writes_once() {
    assert_eq!(check(None), Ok(()));
    assert_eq!(check(Some(KnownBad::ListsEachClient)), Err(Wrong::AcknowledgedWriteIsLost));
    assert_eq!(check(Some(KnownBad::BelievesTheCounter)), Err(Wrong::ListedClientWritesTwice));
}
