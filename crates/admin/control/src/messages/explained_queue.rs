//! What a queue would do to a message that reaches it.

use std::time::Duration;

use api::answer::ExplanationNote;
use broker::event::QueueStatus;
use broker::topology::{Overflow, QueueOptions, QueueSpec, QueueType};

pub(super) struct ReachedQueue<'a> {
    pub spec: &'a QueueSpec,
    pub status: QueueStatus,
    /// The body size of the waiting messages. Counted only if the queue limits it.
    pub ready_bytes: u64,
    /// The body size of the message.
    pub body_bytes: u64,
    /// The queue had the same message before.
    pub is_duplicate: bool,
    /// What happens to the message if the queue removes it, as the end of a sentence.
    pub dead_letter_fate: String,
    /// The other queues in which it expires before it is dropped, because it would return to one.
    pub cycle: Vec<&'a str>,
}

pub(super) struct QueueVerdict {
    /// The message waits in the queue, or a consumer gets it.
    pub is_accepted: bool,
    /// What an operator should know, the worst first.
    pub notes: Vec<ExplanationNote>,
}

impl ReachedQueue<'_> {
    pub fn judge(&self) -> QueueVerdict {
        let mut verdict = QueueVerdict {
            is_accepted: true,
            notes: Vec::new(),
        };
        let options = self.spec.effective_options();
        if let Some(by) = options.deduplication.as_ref().filter(|_| self.is_duplicate) {
            let property = &by.property;
            let text = format!("drops the message: it had one with the same {property} before");
            verdict.refuse("duplicate", text);
        }
        // A stream deletes old messages instead.
        if self.spec.queue_type != QueueType::Stream {
            self.check_limits(options, &mut verdict);
        }
        self.check_expiry(options, &mut verdict);
        if self.status.consumers == 0 && verdict.is_accepted {
            let text = "has no consumer: the message waits";
            verdict.note("no_consumer", text.to_owned());
        }
        verdict
    }

    fn check_limits(&self, options: &QueueOptions, verdict: &mut QueueVerdict) {
        // Consumers add their credit to this limit.
        let pending_max = options
            .pending_max
            .filter(|_| self.status.consumers == 0 && !options.pending_keeps_persistent);
        let messages_max = options.messages_max.into_iter().chain(pending_max).min();
        let counted = [
            (messages_max, self.status.ready, 1, "messages"),
            (
                options.body_bytes_max,
                self.ready_bytes,
                self.body_bytes,
                "bytes",
            ),
        ];
        for (max, used, added, unit) in counted {
            let Some(max) = max.filter(|max| used.saturating_add(added) > *max) else {
                continue;
            };
            // No other message can make room for it.
            let is_too_large = added > max;
            let state = match is_too_large {
                true => format!("accepts at most {max} {unit}"),
                false => format!("is full ({max} {unit})"),
            };
            let fate = &self.dead_letter_fate;
            match options.overflow.unwrap_or_default() {
                Overflow::DropHead if !is_too_large => {
                    let text = format!("{state}: its oldest one is {fate}");
                    verdict.note("full_drops_oldest", text);
                }
                Overflow::DropHead => {
                    self.remove("full_drops_message", &state, &format!("is {fate}"), verdict);
                }
                Overflow::Refuse => self.remove("full_refuses", &state, "is refused", verdict),
                Overflow::RefuseAndDeadLetter => {
                    self.remove("full_dead_letters", &state, &format!("is {fate}"), verdict);
                }
            }
        }
    }

    fn check_expiry(&self, options: &QueueOptions, verdict: &mut QueueVerdict) {
        let fate = &self.dead_letter_fate;
        match options.message_ttl_ms {
            Some(0) => {
                let state = "lets messages expire at once";
                self.remove("expires_at_once", state, &format!("is {fate}"), verdict);
            }
            Some(ms) => {
                let time = humantime::format_duration(Duration::from_millis(ms));
                let text = format!("a message that waits for {time} is {fate}");
                verdict.note("expires", text);
                if !self.cycle.is_empty() {
                    let others = self.cycle.join(" and ");
                    let text = format!(
                        "if it expires in {others}, too, it is dropped: it does not return to a \
                         queue in which it has expired"
                    );
                    verdict.note("dead_letter_cycle", text);
                }
            }
            None => {}
        }
    }

    /// The message leaves the queue at once, unless a consumer takes it.
    fn remove(&self, code: &str, state: &str, fate: &str, verdict: &mut QueueVerdict) {
        // Else the consumers have no credit, or do not want these messages.
        let may_be_taken = self.status.consumers > 0 && self.status.ready == 0;
        match may_be_taken {
            true => {
                let text = format!("{state}: if no consumer takes the message at once, it {fate}");
                verdict.note(code, text);
            }
            false => verdict.refuse(code, format!("{state}: the message {fate}")),
        }
    }
}

impl QueueVerdict {
    fn note(&mut self, code: &str, text: String) {
        let code = code.to_owned();
        self.notes.push(ExplanationNote { code, text });
    }

    fn refuse(&mut self, code: &str, text: String) {
        self.is_accepted = false;
        self.note(code, text);
    }
}

#[cfg(test)]
mod tests {
    use broker::id::Durability;

    use super::*;

    const IDLE: QueueStatus = QueueStatus {
        ready: 0,
        unsettled: 0,
        delayed: 0,
        undelivered: 0,
        awaiting_room: 0,
        consumers: 0,
    };
    const CONSUMED: QueueStatus = QueueStatus {
        consumers: 1,
        ..IDLE
    };
    const FILLED: QueueStatus = QueueStatus {
        ready: 5,
        ..CONSUMED
    };

    /// What happens to a message with a body of 10 bytes. The ready messages have 50.
    fn judge(options: QueueOptions, status: QueueStatus) -> QueueVerdict {
        let queue = ReachedQueue {
            spec: &QueueSpec {
                options,
                ..QueueSpec::new("q", Durability::Durable)
            },
            status,
            ready_bytes: status.ready * 10,
            body_bytes: 10,
            is_duplicate: false,
            dead_letter_fate: "dropped".to_owned(),
            cycle: Vec::new(),
        };
        queue.judge()
    }

    fn codes(verdict: &QueueVerdict) -> Vec<&str> {
        let codes = verdict.notes.iter();
        codes.map(|note| &*note.code).collect()
    }

    #[test]
    fn a_message_beyond_a_limit_does_not_wait() {
        let messages = |messages_max, overflow| QueueOptions {
            messages_max: Some(messages_max),
            overflow: Some(overflow),
            ..QueueOptions::default()
        };
        let bytes = |body_bytes_max, overflow| QueueOptions {
            body_bytes_max: Some(body_bytes_max),
            ..messages(u64::MAX, overflow)
        };
        let expiring = |ms| QueueOptions {
            message_ttl_ms: Some(ms),
            ..QueueOptions::default()
        };
        let pending = QueueOptions {
            pending_max: Some(0),
            ..QueueOptions::default()
        };
        let stored = QueueOptions::default;
        for (options, status, is_accepted, expected) in [
            (stored(), FILLED, true, ""),
            (stored(), IDLE, true, "no_consumer"),
            (messages(6, Overflow::Refuse), FILLED, true, ""),
            (messages(5, Overflow::Refuse), FILLED, false, "full_refuses"),
            (messages(0, Overflow::Refuse), IDLE, false, "full_refuses"),
            (
                messages(0, Overflow::Refuse),
                CONSUMED,
                true,
                "full_refuses",
            ),
            (
                messages(5, Overflow::DropHead),
                FILLED,
                true,
                "full_drops_oldest",
            ),
            (
                messages(0, Overflow::DropHead),
                IDLE,
                false,
                "full_drops_message",
            ),
            (
                messages(0, Overflow::RefuseAndDeadLetter),
                IDLE,
                false,
                "full_dead_letters",
            ),
            (bytes(60, Overflow::DropHead), FILLED, true, ""),
            (
                bytes(59, Overflow::DropHead),
                FILLED,
                true,
                "full_drops_oldest",
            ),
            (bytes(59, Overflow::Refuse), FILLED, false, "full_refuses"),
            (
                bytes(9, Overflow::DropHead),
                IDLE,
                false,
                "full_drops_message",
            ),
            (pending.clone(), IDLE, false, "full_drops_message"),
            (pending, CONSUMED, true, ""),
            (expiring(0), IDLE, false, "expires_at_once"),
            (expiring(0), CONSUMED, true, "expires_at_once"),
            (expiring(7), CONSUMED, true, "expires"),
        ] {
            let case = format!("{options:?} {status:?}");
            let verdict = judge(options, status);
            assert_eq!(verdict.is_accepted, is_accepted, "{case}");
            let expected: Vec<&str> = expected.split_terminator(' ').collect();
            assert_eq!(codes(&verdict), expected, "{case}");
        }
    }
}
