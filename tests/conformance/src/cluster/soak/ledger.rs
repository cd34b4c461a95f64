//! The harness's own account of one flow: which messages must still come, and how many bytes the server must keep.

use std::collections::BTreeSet;

use super::flows::{FlowLifetime, SoakFlow};

pub struct FlowLedger {
    pub flow: &'static SoakFlow,
    /// The day on which each message was ordered. The first one has the id 1.
    days: Vec<u32>,
    /// All ids up to this one are confirmed.
    pub confirmed: u64,
    /// The ids that are ordered, and neither received nor purged.
    missing: BTreeSet<u64>,
    pub is_present: bool,
    has_subscribed: bool,
    last_failure: String,
}

impl FlowLedger {
    pub fn new(flow: &'static SoakFlow) -> FlowLedger {
        FlowLedger {
            flow,
            days: Vec::new(),
            confirmed: 0,
            missing: BTreeSet::new(),
            is_present: false,
            has_subscribed: false,
            last_failure: "none".into(),
        }
    }

    pub fn order(&mut self, count: u64, today: u32) {
        for _ in 0..count {
            self.days.push(today);
            self.missing.insert(self.days.len() as u64);
        }
    }

    pub fn purge(&mut self) {
        self.missing.clear();
    }

    pub fn unconfirmed(&self) -> u64 {
        self.days.len() as u64 - self.confirmed
    }

    /// Notes an event of the clients. An error is a violation.
    pub fn note(&mut self, event: &str, detail: &str, today: u32) -> Result<(), String> {
        let name = self.flow.name;
        let ordered = 1..=self.days.len() as u64;
        match (event, detail.parse().ok().filter(|id| ordered.contains(id))) {
            ("confirmed", Some(id)) => self.confirmed = id,
            ("received", Some(id)) if today < self.due_day(id) => {
                return Err(format!("{name}: {id} came before day {}", self.due_day(id)));
            }
            ("received", Some(id)) => drop(self.missing.remove(&id)),
            ("subscribed", _) => self.has_subscribed = true,
            ("failed", _) => self.last_failure = format!("on day {today}, {detail}"),
            _ => return Err(format!("{name}: a wrong message: {event} {detail}")),
        }
        Ok(())
    }

    /// What the clients still wait for today. The text changes when they make progress.
    pub fn awaited(&self, today: u32) -> Option<String> {
        let name = self.flow.name;
        if self.unconfirmed() > 0 {
            return Some(format!("{name}: {} is not confirmed", self.confirmed + 1));
        }
        if self.is_present && !self.has_subscribed {
            return Some(format!("{name}: the consumer cannot subscribe"));
        }
        let id = *self.missing.first()?;
        self.lacks(id)
            .filter(|_| self.is_present && self.due_day(id) <= today)
    }

    /// Names the first message up to the id `last` that has not come.
    pub fn lacks(&self, last: u64) -> Option<String> {
        let (name, id) = (self.flow.name, self.missing.range(..=last).next()?);
        Some(format!("{name}: {id} was confirmed and has not come"))
    }

    pub fn last_failure(&self) -> &str {
        &self.last_failure
    }

    pub fn live_bytes(&self, today: u32) -> u64 {
        let messages = match self.flow.lifetime {
            FlowLifetime::UntilConsumed | FlowLifetime::Delayed(_) => self.missing.len(),
            FlowLifetime::Retained(days) => {
                self.days.len() - self.days.partition_point(|day| day + days < today)
            }
        };
        messages as u64 * self.flow.message_bytes
    }

    fn due_day(&self, id: u64) -> u32 {
        let sent = self.days[id as usize - 1];
        match self.flow.lifetime {
            FlowLifetime::Delayed(days) => sent + days,
            FlowLifetime::UntilConsumed | FlowLifetime::Retained(_) => sent,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::flows::FLOWS;
    use super::*;

    /// Has three messages that were confirmed on day 1.
    fn ledger(name: &str) -> FlowLedger {
        let mut ledger = FlowLedger::new(FLOWS.iter().find(|flow| flow.name == name).unwrap());
        ledger.is_present = true;
        ledger.order(3, 1);
        ledger.note("subscribed", "", 1).unwrap();
        ledger.note("confirmed", "3", 1).unwrap();
        ledger
    }

    #[test]
    fn a_duplicate_does_not_hide_a_loss() {
        let mut ledger = ledger("queue-slow");
        for id in ["1", "3", "3"] {
            ledger.note("received", id, 1).unwrap();
        }
        assert_eq!(
            ledger.awaited(1).unwrap(),
            "queue-slow: 2 was confirmed and has not come"
        );
        ledger.note("received", "2", 1).unwrap();
        assert_eq!((ledger.awaited(1), ledger.live_bytes(1)), (None, 0));
    }

    #[test]
    fn early_damaged_and_invented_messages_are_violations() {
        let mut ledger = ledger("queue-dead");
        assert!(ledger.awaited(10).is_none() && ledger.awaited(11).is_some());
        for (event, id, day) in [
            ("received", "1", 10),
            ("damaged", "1", 11),
            ("received", "4", 11),
        ] {
            assert!(ledger.note(event, id, day).is_err(), "{event} {id}");
        }
    }

    #[test]
    fn retained_messages_are_live_until_they_expire() {
        let ledger = ledger("topic-quiet");
        assert_eq!([4, 5].map(|day| ledger.live_bytes(day)), [600, 0]);
    }
}
