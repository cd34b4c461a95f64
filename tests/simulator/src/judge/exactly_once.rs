//! The rules for MQTT's sessions, whose clients send a message again until it is answered:
//! - Each subscriber gets each message that was not refused. It gets one with QoS 2 exactly once.
//! - A message with QoS 1 is repeated only with the flag DUP, or after its publisher has repeated it.
//! - The messages of a publisher stay in order. One that was sent again can be late: it may have been refused at first.

use std::collections::{BTreeMap, BTreeSet};

use mqtt::Qos;

use super::super::failure::{SimFailure, SimResult, ensure};

struct JudgedPublish {
    publisher: usize,
    qos: Qos,
    is_resent: bool,
    /// `Some(false)`: refused.
    is_confirmed: Option<bool>,
    receivers: BTreeSet<usize>,
}

/// All clients publish, and all subscribe to all messages. The number of a message is its index.
#[derive(Default)]
pub(crate) struct ExactlyOnceJudge {
    messages: Vec<JudgedPublish>,
    /// The highest number, by subscriber and publisher.
    latest: BTreeMap<(usize, usize), u64>,
}

impl ExactlyOnceJudge {
    pub fn sent(&mut self, publisher: usize, qos: Qos) -> u64 {
        self.messages.push(JudgedPublish {
            publisher,
            qos,
            is_resent: false,
            is_confirmed: None,
            receivers: BTreeSet::new(),
        });
        self.messages.len() as u64 - 1
    }

    pub fn resent(&mut self, number: u64) {
        self.messages[number as usize].is_resent = true;
    }

    pub fn answered(&mut self, number: u64, is_confirmed: bool) -> SimResult {
        self.messages[number as usize].is_confirmed = Some(is_confirmed);
        self.check_refusal(number)
    }

    fn check_refusal(&self, number: u64) -> SimResult {
        let message = &self.messages[number as usize];
        let may_be_stored = message.is_confirmed != Some(false)
            || message.qos == Qos::AtLeastOnce && message.is_resent;
        ensure(may_be_stored || message.receivers.is_empty(), || {
            format!("the MQTT message {number} is refused and delivered")
        })
    }

    /// The application of a subscriber gets a message.
    pub fn received(&mut self, subscriber: usize, number: u64, qos: Qos, dup: bool) -> SimResult {
        let message = self.messages.get_mut(number as usize);
        let message = message.filter(|it| it.qos == qos).ok_or_else(|| {
            SimFailure::Violation(format!("no MQTT message {number} was sent with {qos:?}"))
        })?;
        let latest = self.latest.entry((subscriber, message.publisher));
        let latest = latest.or_default();
        if message.receivers.insert(subscriber) {
            ensure(number >= *latest || message.is_resent, || {
                format!("the MQTT message {number} comes after {latest}")
            })?;
        } else {
            ensure(
                qos == Qos::AtLeastOnce && (dup || message.is_resent),
                || format!("the MQTT message {number} with {qos:?} comes twice"),
            )?;
        }
        *latest = number.max(*latest);
        self.check_refusal(number)
    }

    pub fn check_end(&self, subscribers: usize) -> SimResult {
        for (number, message) in self.messages.iter().enumerate() {
            let is_complete = match message.is_confirmed {
                Some(true) => message.receivers.len() == subscribers,
                Some(false) => true,
                None => false,
            };
            ensure(is_complete, || {
                format!("the MQTT message {number} is lost, or not answered")
            })?;
        }
        Ok(())
    }
}
