//! Judges timed messages and their recalls: a message whose recall was confirmed never appears, and every other
//! confirmed one appears once, unless a recall is unanswered.

use std::collections::BTreeMap;

use super::super::failure::{SimResult, ensure};

#[derive(Clone, Copy, Debug, Default)]
struct ExpectedTimed {
    is_confirmed: bool,
    /// Recalls that were sent and not refused.
    recalls: u32,
    is_recalled: bool,
    offset: Option<u64>,
}

#[derive(Default)]
pub(crate) struct RecallJudge(BTreeMap<u64, ExpectedTimed>);

impl RecallJudge {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn message(&mut self, number: u64) -> &mut ExpectedTimed {
        self.0.entry(number).or_default()
    }

    pub fn confirmed(&mut self, number: u64) {
        self.message(number).is_confirmed = true;
    }

    pub fn recall_sent(&mut self, number: u64) {
        self.message(number).recalls += 1;
    }

    pub fn recall_refused(&mut self, number: u64) {
        self.message(number).recalls -= 1;
    }

    pub fn recalled(&mut self, number: u64) -> SimResult {
        self.message(number).is_recalled = true;
        self.check(number)
    }

    /// A client has read the message at this offset.
    pub fn read(&mut self, number: u64, offset: u64) -> SimResult {
        let before = self.message(number).offset.replace(offset);
        ensure(before.is_none_or(|before| before == offset), || {
            format!("{number} has fired twice: at {before:?} and at {offset}")
        })?;
        self.check(number)
    }

    fn check(&mut self, number: u64) -> SimResult {
        let message = *self.message(number);
        ensure(!message.is_recalled || message.offset.is_none(), || {
            format!("{number} was recalled and has fired: {message:?}")
        })
    }

    /// All messages are due, and the whole topic was read.
    pub fn check_end(&self) -> SimResult {
        self.0.iter().try_for_each(|(number, message)| {
            let is_lost = message.is_confirmed && message.recalls == 0 && message.offset.is_none();
            ensure(!is_lost, || {
                format!("{number} was not recalled and has not fired")
            })
        })
    }
}

#[test]
fn a_wrong_recall_is_detected() {
    let mut judge = RecallJudge::default();
    judge.confirmed(1);
    assert!(judge.check_end().is_err(), "lost");
    judge.recall_sent(1);
    assert!(judge.check_end().is_ok());
    judge.recall_refused(1);
    assert!(judge.check_end().is_err(), "a refused recall has an effect");
    assert!(judge.read(1, 0).is_ok() && judge.check_end().is_ok());
    assert!(judge.read(1, 1).is_err(), "twice");
    assert!(judge.recalled(1).is_err(), "confirmed too late");
    assert!(judge.recalled(2).is_ok());
    assert!(judge.read(2, 2).is_err(), "delivered after its recall");
}
