//! Random calls of a source, a target and an operator, against a list of what has become of each message.

use std::collections::BTreeSet;

use super::*;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ModelFate {
    Open,
    Decided(Decision),
    /// Its source was told, or has failed.
    Ended,
}

struct WindowModel {
    window: Window,
    /// By number.
    fates: Vec<ModelFate>,
    in_flight: BTreeSet<u64>,
    /// An operator has skipped them.
    skipped: BTreeSet<u64>,
    popped: u64,
    random: u64,
}

/// Some fill a chunk alone.
fn body(number: u64) -> Vec<u8> {
    vec![number as u8; [0, 9, 700, 30_000, 70_000][number as usize % 5]]
}

impl WindowModel {
    fn below(&mut self, end: u64) -> u64 {
        self.random = (self.random.wrapping_mul(0x5851_f42d_4c95_7f2d)).wrapping_add(1);
        (self.random >> 33) % end
    }

    fn take(&mut self) {
        let (number, now) = (self.fates.len() as u64, Millis(0));
        let receipt = SourceReceipt { lane: 0, number };
        if self.below(8) == 0 {
            self.window.push_discarded(receipt, now);
            return self.fates.push(ModelFate::Decided(Decision::Discarded));
        }
        let body = body(number);
        let envelope = Envelope {
            body: 0..body.len() as u32,
            ..Envelope::new(formats::language::StoredLanguage::Amqp.id(), "", "key", now)
        };
        self.window.push(receipt, &envelope, (&[&body], None), now);
        self.fates.push(ModelFate::Open);
    }

    fn send(&mut self) {
        let Some(number) = self.window.sendable() else {
            return;
        };
        let is_waiting =
            |it: &u64| self.fates[*it as usize] == ModelFate::Open && !self.in_flight.contains(it);
        assert_eq!((0..self.window.end()).find(is_waiting), Some(number));
        let slot = self.window.slot(number).unwrap();
        assert!(self.window.chunks.record(slot).body() == body(number));
        self.window.mark_sent(number);
        self.in_flight.insert(number);
    }

    /// Often one that is not in flight: a target may answer late, or twice.
    fn answer(&mut self) {
        let number = self.popped.saturating_sub(1) + self.below(8);
        let was_sent = self.in_flight.remove(&number);
        let decision = match self.below(6) {
            0 => {
                self.window.refuse(MessageNumber(number), "full");
                let state = self.window.slot(number).map(|slot| slot.state);
                let is_skipped = state == Some(WindowSlotState::Decided(Decision::Skipped));
                assert!(!is_skipped || self.skipped.contains(&number));
                assert!(!was_sent || is_skipped || self.window.sendable().is_none());
                is_skipped.then_some(Decision::Skipped)
            }
            1 => return self.window.repeat(MessageNumber(number)),
            _ => {
                self.window.confirm(MessageNumber(number));
                Some(Decision::Confirmed)
            }
        };
        if let Some(decision) = decision.filter(|_| was_sent) {
            self.fates[number as usize] = ModelFate::Decided(decision);
        }
    }

    fn skip(&mut self) {
        let refused = self.window.refused().map(|refused| refused.number);
        assert_eq!(self.window.skip(), refused.is_some());
        self.skipped.extend(refused);
        if let Some(number) = refused.filter(|number| !self.in_flight.contains(number)) {
            self.fates[number as usize] = ModelFate::Decided(Decision::Skipped);
        }
    }

    fn forget(&mut self) {
        let number = (self.popped + self.below(4)).min(self.window.end());
        self.window.forget_from(number);
        self.in_flight.split_off(&number);
        self.fates[number as usize..].fill(ModelFate::Ended);
    }

    fn settle(&mut self) {
        let mut numbers = Vec::new();
        self.window.take_decided(&mut numbers);
        for number in numbers {
            let WindowSlotState::Decided(decision) = self.window.slot(number).unwrap().state else {
                panic!("{number} is not decided");
            };
            let fate = std::mem::replace(&mut self.fates[number as usize], ModelFate::Ended);
            assert_eq!(fate, ModelFate::Decided(decision));
            self.window.mark_done(number);
        }
        while let Some((number, receipt)) = self.window.pop_done() {
            assert_eq!((number, receipt.number), (self.popped, self.popped));
            assert_eq!(self.fates[number as usize], ModelFate::Ended);
            self.popped += 1;
        }
        self.window.free();
    }

    fn step(&mut self) {
        match self.below(64) {
            0..10 => self.take(),
            10..26 => self.send(),
            26..50 => self.answer(),
            50..56 => self.settle(),
            56..60 => self.window.retry(),
            60 | 61 => self.skip(),
            62 => self.forget(),
            _ => {
                self.window.rewind();
                self.in_flight.clear();
            }
        }
        let open = self.fates.iter().filter(|fate| **fate != ModelFate::Ended);
        assert_eq!(self.window.open(), open.count());
        assert_eq!(self.window.in_flight(), self.in_flight.len());
        let refused = self
            .window
            .refused()
            .map(|it| self.fates[it.number as usize]);
        assert!(refused.is_none_or(|fate| fate == ModelFate::Open));
    }

    /// The target confirms everything.
    fn finish(&mut self) {
        self.window.retry();
        self.send();
        while let Some(number) = self.in_flight.pop_first() {
            self.window.confirm(MessageNumber(number));
            self.fates[number as usize] = ModelFate::Decided(Decision::Confirmed);
            self.send();
        }
        self.settle();
        assert_eq!(self.popped, self.fates.len() as u64);
        assert_eq!(
            (self.window.bytes(), self.window.chunks.chunks.len()),
            (0, 0)
        );
    }
}

#[test]
fn each_message_is_settled_once_and_only_when_it_is_decided() {
    for seed in 0..200 {
        eprintln!("seed {seed}");
        let mut model = WindowModel {
            window: Window::default(),
            fates: Vec::new(),
            in_flight: BTreeSet::new(),
            skipped: BTreeSet::new(),
            popped: 0,
            random: seed,
        };
        (0..300).for_each(|_| model.step());
        model.finish();
    }
}
