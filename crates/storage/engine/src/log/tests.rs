//! The log under power cuts and damage.

use bytes::Bytes;
use dynamo_test_support::{
    fuzz::with_random_bytes,
    random::{SeededRng, seed},
};

use super::{record::Header, *};
use crate::{Change, Space};

/// A log, and all batches that it should have had.
struct Model {
    files: MemoryLog,
    log: Log<MemoryLog>,
    batches: Vec<Vec<Change>>,
    /// The newest batch in each sealed segment.
    sealed: VecDeque<LastRecord>,
    flushed: LastRecord,
    /// The newest batch that is durable, and the newest one that the operating system must have.
    synced: u64,
    written: u64,
}

/// What an opening has replayed.
#[derive(Default)]
struct Replay {
    batches: Vec<Vec<Change>>,
    sealed: VecDeque<LastRecord>,
}

fn open(files: &MemoryLog, recovery: Recovery) -> Result<(Log<MemoryLog>, Replay), EngineError> {
    let mut replay = Replay::default();
    let log = Log::open(files.clone(), recovery, |replayed| match replayed {
        Replayed::Batch(_, batch) => replay.batches.push(batch.into_changes()),
        Replayed::SegmentEnd(last) => replay.sealed.push_back(last),
    })?;
    Ok((log, replay))
}

impl Model {
    fn new() -> Model {
        let files = MemoryLog::default();
        let log = open(&files, Recovery::default()).unwrap().0;
        Model {
            files,
            log,
            batches: Vec::new(),
            sealed: VecDeque::new(),
            flushed: LastRecord::default(),
            synced: 0,
            written: 0,
        }
    }

    fn recovery(&self) -> Recovery {
        Recovery { flushed: self.flushed, ..Recovery::default() }
    }

    /// Batches have few sizes, so that new records often begin where old ones did.
    fn append(&mut self, rng: &mut SeededRng) {
        let mut batch = Batch::new();
        let key = Bytes::copy_from_slice(&rng.draw().to_le_bytes());
        match [None, Some(0), Some(460), Some(460), Some(5_000)][rng.index(5)] {
            Some(length) => batch.put(Space::Data, key, vec![rng.draw() as u8; length].into()),
            None => batch.delete(Space::Meta, key),
        }
        batch.needs_sync = rng.below(2) == 0;
        let number = self.log.append(&batch).unwrap();
        if !batch.needs_sync {
            self.written = number;
        }
        self.batches.push(batch.into_changes());
    }

    fn sync(&mut self) {
        self.log.sync().unwrap();
        self.synced = self.log.last().number;
    }

    fn step(&mut self, rng: &mut SeededRng) {
        match rng.below(12) {
            0 | 1 => self.sync(),
            2 if self.log.segment_bytes() > 0 && self.log.begin_segment().unwrap() => {
                self.sealed.push_back(self.log.last());
            }
            3 if let Some(last) = self.sealed.pop_front() => {
                self.log.sync_up_to(last.number).unwrap();
                self.log.free_oldest_segment();
                self.flushed = last;
            }
            _ => self.append(rng),
        }
    }

    /// Opens the log again. It must have the first batches in their order, at least up to `promised`.
    fn reopen(&mut self, promised: u64) {
        let (log, replay) = open(&self.files, self.recovery()).unwrap();
        let last = log.last().number;
        assert!(last >= promised, "the log ends at {last}, and {promised} was promised");
        self.batches.truncate(last as usize);
        assert!(replay.batches == self.batches[self.flushed.number as usize..], "the log has other batches");
        self.log = log;
        self.sealed = replay.sealed;
        self.synced = last;
        self.written = last;
    }
}

#[test]
fn a_power_cut_or_a_kill_leaves_the_first_batches_and_is_never_taken_for_damage() {
    let mut rng = SeededRng(seed());
    let mut model = Model::new();
    let mut lost = 0;
    for _ in 0..400 {
        (0..rng.below(30)).for_each(|_| model.step(&mut rng));
        let appended = model.log.last().number;
        if rng.below(3) == 0 {
            model.reopen(model.written.max(model.synced));
            continue;
        }
        let lost_sectors = [2, 10, 100][rng.index(3)];
        model.files.lose_power(|| rng.below(lost_sectors) > 0);
        model.reopen(model.synced);
        lost += appended - model.log.last().number;
    }
    assert!(lost > 100 && model.flushed.number > 1_000, "{lost} batches were lost, and {:?} flushed", model.flushed);
}

/// The places of the records that the sorted files lack, by their numbers.
fn live_records(model: &Model) -> Vec<(Header, Place)> {
    let mut found = Vec::new();
    for segment in 0..SEGMENTS {
        let bytes = model.files.read(segment).unwrap();
        for at in memchr::memmem::find_iter(&bytes, &model.files.marker().to_le_bytes()) {
            let place = Place { segment, offset: at as u64 };
            found.extend(Header::read(&bytes[at..], place).map(|header| (header, place)));
        }
    }
    found.retain(|(header, _)| header.number > model.flushed.number);
    found.sort_by_key(|(header, _)| header.number);
    found
}

#[test]
fn damage_before_the_last_sync_is_found_and_never_taken_for_the_end() {
    let mut rng = SeededRng(seed());
    let mut model = Model::new();
    let mut refused = 0;
    for _ in 0..300 {
        (0..10).for_each(|_| model.step(&mut rng));
        // The last record vouches for all others, and stays whole.
        for _ in 0..2 {
            model.append(&mut rng);
            model.sync();
        }
        let records = live_records(&model);
        let (header, place) = records[rng.index(records.len() - 1)];
        let at = place.offset as usize + rng.index(header.record_bytes());
        let end_of_record = place.offset as usize + header.record_bytes();

        let files = model.files.copy();
        let is_changed = files.damage(place.segment, |bytes| {
            let before = bytes.clone();
            match rng.below(4) {
                0 => bytes[at] ^= 1 << rng.below(8),
                1 => bytes[at..end_of_record].fill(0),
                2 => bytes[at..end_of_record].fill_with(|| rng.draw() as u8),
                // A write that went to the wrong place.
                _ => bytes.copy_within(0..end_of_record - at, at),
            }
            *bytes != before
        });
        if !is_changed {
            continue;
        }
        let error = open(&files, model.recovery()).err();
        assert!(matches!(error, Some(EngineError::LogDamaged { first_lost, .. }) if first_lost == header.number));
        refused += 1;

        let accepting = Recovery { accepts_loss: true, ..model.recovery() };
        for recovery in [accepting, model.recovery()] {
            assert_eq!(open(&files, recovery).unwrap().0.last().number, header.number - 1);
        }
    }
    assert!(refused > 200, "{refused}");
}

#[test]
fn a_missing_segment_is_damage_and_so_is_a_log_behind_the_large_values() {
    let mut rng = SeededRng(seed());
    let mut model = Model::new();
    for _ in 0..2 {
        model.append(&mut rng);
        model.sync();
        model.log.begin_segment().unwrap();
    }
    let required = Recovery { required: 3, accepts_loss: true, ..Recovery::default() };
    assert!(matches!(open(&model.files, required).err(), Some(EngineError::Damaged(_))));
    model.files.clear(0).unwrap();
    let error = open(&model.files, model.recovery()).err();
    assert!(matches!(error, Some(EngineError::LogDamaged { first_lost: 1, durable: 1 })));
}

#[test]
fn records_that_were_given_up_do_not_join_the_log_when_their_file_comes_back() {
    let mut rng = SeededRng(seed());
    let mut model = Model::new();
    (0..20).for_each(|_| model.append(&mut rng));
    model.sync();
    let saved = model.files.read(0).unwrap();
    model.files.clear(0).unwrap();
    model.reopen(0);

    (0..5).for_each(|_| model.append(&mut rng));
    model.sync();
    model.flushed = model.log.last();
    model.files.damage(0, |bytes| bytes.clone_from(&saved));
    model.reopen(5);
    assert_eq!(model.log.last(), model.flushed);
}

#[test]
fn a_value_that_has_a_copy_of_a_log_is_only_a_value() {
    let mut rng = SeededRng(seed());
    let mut other = Model::new();
    for _ in 0..5 {
        other.append(&mut rng);
        other.sync();
    }
    let model = Model::new();
    let mut batch = Batch::new();
    batch.put(Space::Data, "key".into(), other.files.read(0).unwrap().into());
    model.log.append(&batch).unwrap();
    assert_eq!(open(&model.files, Recovery::default()).unwrap().1.batches, [batch.into_changes()]);
}

#[test]
fn random_bytes_are_no_record_and_cause_no_panic() {
    with_random_bytes(2_000, |input| {
        let _ = record::batch_in(input);
        let files = MemoryLog::default();
        files.damage(0, |bytes| *bytes = [&0x9e37_79b9_7f4a_7c15_u64.to_le_bytes(), input].concat());
        assert_eq!(open(&files, Recovery::default()).unwrap().0.last().number, 0);
    });
}

/// Later releases must read these bytes.
#[test]
fn a_record_has_the_documented_bytes() {
    let mut batch = Batch::new();
    batch.put(Space::Data, "k".into(), "value".into());
    batch.delete(Space::Meta, "gone".into());
    let mut bytes = Vec::new();
    let before = LastRecord::decode(b"\x01\0\0\0\0\0\0\0link").unwrap();
    record::put(&mut bytes, &Stamp { marker: 7, before, durable: 1, place: Place { segment: 1, offset: 99 } }, &batch);
    let header = b"\x07\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x01\0\0\0link\x10\0\0\0%Vb\x8bP\x0b\xcb\x8d\xd3\x6e\x7f\xa3";
    assert_eq!(bytes, [&header[..], b"d\x01k\x06valuem\x04gone\0"].concat());
}
