//! Half messages: sending them, and committing or rolling them back, also when the broker checks
//! their state.

use remoting::RequestCode;
use remoting::message::RemotingRecords;

use super::super::failure::SimResult;
use super::super::judge::HolderId;
use super::client::{SimContext, unexpected};
use super::message::{ScenarioQueue, number_of};
use super::rocketmq::{CLIENT, SimRocketmqClient, SimRocketmqRequest, SimRocketmqResponse};

/// Maximum number of undecided half messages.
const HALF_MESSAGES_MAX: usize = 8;
/// The group of a half message removes no messages, so it has no holder.
const NOBODY: HolderId = HolderId(0);
const HALF: &str = "4";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SimHalfDecision {
    Commit,
    Rollback,
}

impl SimHalfDecision {
    fn as_flag(self) -> &'static str {
        match self {
            SimHalfDecision::Commit => "8",
            SimHalfDecision::Rollback => "12",
        }
    }
}

/// The state of a half message at its sender.
#[derive(Clone, Copy, Debug)]
pub(super) struct SimHalfMessage {
    /// The atomic group that adds its copies to queues.
    group: usize,
    /// Its offset in the half topic, and its message id.
    location: Option<(u64, u64)>,
    decision: Option<SimHalfDecision>,
}

impl SimRocketmqClient {
    pub fn send_half(&mut self, context: &mut SimContext<'_>) {
        if self.half_messages.len() >= HALF_MESSAGES_MAX {
            return;
        }
        let (number, partition) = (context.queues.number(), self.partition(context));
        // It is stored when it is committed, so it has no order with other messages.
        let sender = context.queues.sender();
        let group = context.queues.open_group();
        context.partitions.sent_half(number, sender, partition);
        context
            .queues
            .sent((ScenarioQueue::Notes, number), sender, true);
        context
            .queues
            .add_to_group(group, (ScenarioQueue::Notes, number));
        let half = SimHalfMessage {
            group,
            location: None,
            decision: None,
        };
        self.half_messages.insert(number, half);
        let producers = self.producer_group();
        let properties = format!(
            "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}{producers}\u{2}TAGS\u{1}tag\u{2}UNIQ_KEY\u{1}{number}\u{2}"
        );
        self.send_with(
            SimRocketmqRequest::SendHalf { number },
            number,
            partition,
            (HALF, &properties),
            context,
        );
    }

    pub fn half_stored(
        &mut self,
        number: u64,
        answer: &SimRocketmqResponse,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        if answer.code != 0 {
            context.counters.count("RocketMQ half refused");
            return self.roll_back(number, context);
        }
        context.counters.count("RocketMQ half");
        let id = answer.text("msgId");
        let name = id
            .get(16..)
            .and_then(|text| u64::from_str_radix(text, 16).ok());
        let name = name.ok_or_else(|| unexpected(CLIENT, answer))?;
        let place = Some((answer.number("queueOffset")?, name));
        if let Some(half) = self.half_messages.get_mut(&number) {
            half.location = place;
        }
        Ok(())
    }

    /// It must never be committed.
    fn roll_back(&mut self, number: u64, context: &mut SimContext<'_>) -> SimResult {
        let Some(half) = self.half_messages.remove(&number) else {
            return Err(unexpected(CLIENT, number));
        };
        context.partitions.rolled_back(number);
        context.queues.group_discarded(half.group)
    }

    /// Chooses whether to commit or roll back. A sender never changes the decision.
    fn choose_decision(
        &mut self,
        number: u64,
        context: &mut SimContext<'_>,
    ) -> Option<SimHalfDecision> {
        let half = self.half_messages.get_mut(&number)?;
        if half.decision.is_none() {
            let decision = match context.rng.below(3) {
                0 => SimHalfDecision::Rollback,
                _ => SimHalfDecision::Commit,
            };
            half.decision = Some(decision);
            match decision {
                SimHalfDecision::Commit => {
                    context.queues.request_group(half.group, Vec::new(), NOBODY);
                    context.partitions.committing(number);
                }
                SimHalfDecision::Rollback => {
                    let undone = context.queues.group_discarded(half.group);
                    assert!(undone.is_ok(), "nobody has asked for it");
                    context.partitions.rolled_back(number);
                }
            }
        }
        half.decision
    }

    /// Sends the decision for a random half message.
    pub fn decide(&mut self, context: &mut SimContext<'_>) {
        let ready = self.ready();
        if let Some(number) = context.pick(&ready) {
            self.send_decision(number, context);
        }
    }

    /// After a reconnect, resends the decisions without an answer.
    pub fn resend_decisions(&mut self, context: &mut SimContext<'_>) {
        for number in self.ready() {
            if self.half_messages[&number].decision.is_some() {
                self.send_decision(number, context);
            }
        }
    }

    /// Stored half messages without a pending decision on this connection.
    fn ready(&self) -> Vec<u64> {
        let is_asked = |number: u64| {
            let mut asks = self.pending.values();
            asks.any(|ask| matches!(ask, SimRocketmqRequest::EndTransaction { number: of } if *of == number))
        };
        let halves = self.half_messages.iter();
        let ready = halves.filter(|(number, half)| half.location.is_some() && !is_asked(**number));
        ready.map(|(number, _)| *number).collect()
    }

    fn send_decision(&mut self, number: u64, context: &mut SimContext<'_>) {
        let place = self.half_messages[&number].location;
        let decision = self.choose_decision(number, context);
        let (Some(place), Some(decision)) = (place, decision) else {
            return;
        };
        let fields = self.fields(number, place, decision);
        let fields: Vec<(&str, &str)> = fields.iter().map(|(k, v)| (*k, v.as_str())).collect();
        let code = RequestCode::EndTransaction;
        self.request(
            SimRocketmqRequest::EndTransaction { number },
            code,
            &fields,
            &[],
            context,
        );
    }

    fn fields(
        &self,
        number: u64,
        (offset, name): (u64, u64),
        decision: SimHalfDecision,
    ) -> Vec<(&'static str, String)> {
        vec![
            ("producerGroup", self.producer_group()),
            ("tranStateTableOffset", offset.to_string()),
            ("commitLogOffset", name.to_string()),
            ("commitOrRollback", decision.as_flag().into()),
            ("msgId", number.to_string()),
        ]
    }

    /// The broker has accepted the decision.
    pub fn on_decided(&mut self, number: u64, context: &mut SimContext<'_>) -> SimResult {
        let Some(half) = self.half_messages.remove(&number) else {
            return Err(unexpected(CLIENT, number));
        };
        if half.decision == Some(SimHalfDecision::Commit) {
            context.counters.count("RocketMQ commit");
            context.partitions.confirmed(number)?;
            context.queues.group_applied(half.group)?;
        }
        Ok(())
    }

    /// The broker checks the state of a half message.
    pub fn on_check(
        &mut self,
        asked: &SimRocketmqResponse,
        context: &mut SimContext<'_>,
    ) -> SimResult {
        context.counters.count("RocketMQ transaction check");
        let record = RemotingRecords::new(&asked.body)
            .next()
            .and_then(Result::ok);
        let number = record.and_then(|record| number_of(record.body));
        let number = number.ok_or_else(|| unexpected(CLIENT, asked))?;
        let place = (
            asked.number("tranStateTableOffset")?,
            asked.number("commitLogOffset")?,
        );
        let Some(decision) = self.choose_decision(number, context) else {
            // It was decided while the check was in transit.
            return Ok(());
        };
        let mut fields = self.fields(number, place, decision);
        fields.push(("fromTransactionCheck", "true".into()));
        let fields: Vec<(&str, &str)> = fields.iter().map(|(k, v)| (*k, v.as_str())).collect();
        self.send_oneway(RequestCode::EndTransaction, &fields, context);
        Ok(())
    }
}
