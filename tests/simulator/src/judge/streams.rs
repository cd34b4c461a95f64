//! The rules for a stream whose publishers have names, and send an entry again until it is answered:
//! - A confirmed entry is stored exactly once, a refused one never. The entries of a publisher stay in order.
//! - The messages of an entry have consecutive offsets, so a sub-entry batch is stored all or none.
//! - Offsets have no gaps, and their messages do not change.
//! - A filter skips no message that it matches.
//! - A sequence is the id of the publisher's last stored entry.
//! - Retention removes only messages at the start, and leaves the size limit.

use std::collections::BTreeMap;
use std::ops::Range;

use super::super::failure::{SimFailure, SimResult, ensure};

/// The limit is 4000 bytes, and no message takes more than 80 with its envelope.
const KEPT_MESSAGES_MIN: u64 = 50;

/// A message or a batch. Its index is its publishing id.
pub(crate) struct JudgedEntry {
    pub publisher: usize,
    pub messages: u64,
    pub filter_value: Option<&'static str>,
    is_resent: bool,
    is_answered: bool,
    /// `None` while both are possible.
    is_stored: Option<bool>,
    /// That of its first message.
    offset: Option<u64>,
}

#[derive(Default)]
pub(crate) struct StreamJudge {
    entries: Vec<JudgedEntry>,
    /// The entries that were read, by their offsets.
    read: BTreeMap<u64, u64>,
    /// What subscriptions with these filters did not get.
    skipped: Vec<(&'static str, Range<u64>)>,
}

impl StreamJudge {
    pub fn sent(&mut self, publisher: usize, messages: u64, value: Option<&'static str>) -> u64 {
        self.entries.push(JudgedEntry {
            publisher,
            messages,
            filter_value: value,
            is_resent: false,
            is_answered: false,
            is_stored: None,
            offset: None,
        });
        self.entries.len() as u64 - 1
    }

    pub fn entry(&self, id: u64) -> &JudgedEntry {
        &self.entries[id as usize]
    }

    pub fn resent(&mut self, id: u64) {
        self.entries[id as usize].is_resent = true;
    }

    /// The refusal of a repetition says nothing about the original.
    pub fn answered(&mut self, id: u64, is_confirmed: bool) -> SimResult {
        self.entries[id as usize].is_answered = true;
        match is_confirmed || !self.entry(id).is_resent {
            true => self.decide(id, is_confirmed),
            false => Ok(()),
        }
    }

    fn decide(&mut self, id: u64, is_stored: bool) -> SimResult {
        let entry = self.entries.get_mut(id as usize);
        let entry = entry.ok_or_else(|| format!("no stream entry {id} was sent"))?;
        let known = entry.is_stored.replace(is_stored);
        ensure(known != Some(!is_stored), || {
            format!("the stream entry {id} is refused and stored")
        })
    }

    /// The highest id that the sequence of a publisher must have reached.
    pub fn last_stored(&self, publisher: usize) -> u64 {
        let is_last = |it: &JudgedEntry| it.publisher == publisher && it.is_stored == Some(true);
        self.entries.iter().rposition(is_last).unwrap_or(0) as u64
    }

    /// `least` is [`Self::last_stored`] at the time of the question. 0 is also the sequence of an unknown name.
    pub fn sequence_read(&mut self, publisher: usize, least: u64, sequence: u64) -> SimResult {
        if sequence > 0 {
            self.decide(sequence, true)?;
        }
        let is_own = sequence == 0 || self.entry(sequence).publisher == publisher;
        ensure(is_own && sequence >= least, || {
            format!("the sequence is {sequence} after the stream entry {least}")
        })
    }

    /// The stream has at least this many offsets.
    pub fn known_end(&self) -> u64 {
        let last = self.read.last_key_value();
        last.map_or(0, |(offset, id)| offset + self.entry(*id).messages)
    }

    /// A reader gets the message number `at` of an entry.
    pub fn message_read(&mut self, offset: u64, id: u64, at: u64) -> SimResult {
        self.decide(id, true)?;
        let (first, entry) = (offset.checked_sub(at), &self.entries[id as usize]);
        let Some(first) = first.filter(|it| entry.offset.is_none_or(|known| known == *it)) else {
            let text = format!("the stream entry {id} is stored twice, or is torn at {offset}");
            return Err(SimFailure::Violation(text));
        };
        if entry.offset.is_some() {
            return Ok(());
        }
        for (other_first, other_id) in &self.read {
            let other = self.entry(*other_id);
            let is_apart =
                other_first + other.messages <= first || first + entry.messages <= *other_first;
            let is_in_order =
                other.publisher != entry.publisher || (*other_id < id) == (*other_first < first);
            ensure(is_apart && is_in_order, || {
                format!("the stream entry {id} is at {first}, and {other_id} at {other_first}")
            })?;
        }
        self.entries[id as usize].offset = Some(first);
        self.read.insert(first, id);
        Ok(())
    }

    pub fn filter_skipped(&mut self, filter: &'static str, offsets: Range<u64>) {
        self.skipped.push((filter, offsets));
    }

    /// A reader has got these offsets, which are all that the stream has. Every entry was answered before.
    pub fn check_end(&self, kept: Range<u64>) -> SimResult {
        let is_trimmed = kept.start > 0;
        ensure(
            !is_trimmed || kept.end - kept.start >= KEPT_MESSAGES_MIN,
            || format!("retention has left {kept:?}"),
        )?;
        // The publishers with an entry that retention has left. All their later ones must be there.
        let mut remaining = Vec::new();
        for (id, entry) in self.entries.iter().enumerate() {
            let end = entry.offset.map(|offset| offset + entry.messages);
            remaining.extend(end.filter(|end| *end > kept.start).map(|_| entry.publisher));
            let may_be_missing = entry.is_stored != Some(true)
                || is_trimmed && !remaining.contains(&entry.publisher);
            ensure(
                entry.is_answered && end.map_or(may_be_missing, |end| end <= kept.end),
                || format!("the stream entry {id} is lost, or not answered"),
            )?;
        }
        for (filter, offsets) in &self.skipped {
            let before = self.read.range(..offsets.end).rev();
            let mut skipped = before
                .map(|(first, id)| (first, self.entry(*id)))
                .take_while(|(first, entry)| **first + entry.messages > offsets.start);
            ensure(skipped.all(|it| it.1.filter_value != Some(filter)), || {
                format!("the filter {filter} skips a match in {offsets:?}")
            })?;
        }
        Ok(())
    }
}

#[test]
fn each_violation_in_a_stream_is_found() {
    type Story = fn(&mut StreamJudge) -> SimResult;
    let stories: [(Story, &str); 9] = [
        (|it| it.message_read(5, 0, 0), "twice"),
        (|it| it.message_read(2, 1, 0), "at 2, and 0 at 0"),
        (|it| it.check_end(0..2), "0 is lost"),
        (|it| it.check_end(0..3), "1 is lost"),
        (|it| it.check_end(560..600), "retention"),
        (|it| it.answered(0, false), "refused and stored"),
        (|it| it.sequence_read(0, it.last_stored(0), 0), "sequence"),
        (
            |it| it.message_read(3, 2, 0).and(it.message_read(4, 1, 0)),
            "at 4, and 2 at 3",
        ),
        (
            |it| {
                it.filter_skipped("red", 2..3);
                it.message_read(3, 1, 0)?;
                it.answered(2, false)?;
                it.check_end(0..4)
            },
            "skips a match",
        ),
    ];
    for (story, text) in stories {
        let mut judge = StreamJudge::default();
        for messages in [3, 1, 1] {
            judge.sent(0, messages, Some("red"));
        }
        let begun = judge.answered(0, true).and(judge.answered(1, true));
        begun.and(judge.message_read(0, 0, 0)).unwrap();
        let found = story(&mut judge).unwrap_err().to_string();
        assert!(found.contains(text), "{found}");
    }
}
