//! A RocketMQ client that sends timed messages to a topic of its own, recalls some, and reads the topic.

use std::collections::BTreeMap;

use gateway::frontend::Protocol;
use remoting::client::RemotingClient;
use remoting::header::Header;
use remoting::header::send::SendMessageResponse;
use remoting::message::RemotingRecords;
use remoting::{CommandRef, RequestCode, ResponseCode, Version};

use super::super::counters::SimCounters;
use super::super::failure::SimResult;
use super::super::node::{InjectedBug, SimSetup};
use super::client::{SimClient, SimContext, unexpected};
use super::message::{ScenarioQueue, body, check_body};

const CLIENT: &str = "a RocketMQ client that recalls";
const TOPIC: &str = "Timed";
/// From this seed on, every other scenario has such a client.
const FIRST_SEED: u64 = 3_001;
/// Shorter than the pause of an idle check.
const DELAY_MS_MAX: u64 = 3_500;
const REQUESTS_MAX: usize = 8;

pub(super) fn is_chosen(seed: u64) -> bool {
    seed >= FIRST_SEED && !seed.is_multiple_of(2)
}

#[derive(Clone, Copy, Debug)]
enum SimRecallRequest {
    Greeting,
    Send(u64),
    Recall(u64),
    Pull,
}

pub(super) struct SimRecallClient {
    client: RemotingClient,
    unread: Vec<u8>,
    is_open: bool,
    pending: BTreeMap<i32, SimRecallRequest>,
    /// Of the messages that it will recall. They survive reconnects.
    handles: Vec<(u64, String)>,
    next: u64,
}

impl SimRecallClient {
    pub fn new() -> SimRecallClient {
        SimRecallClient {
            client: RemotingClient::new(Version::V5_3_3),
            unread: Vec::new(),
            is_open: false,
            pending: BTreeMap::new(),
            handles: Vec::new(),
            next: 0,
        }
    }

    fn request(
        &mut self,
        (ask, code): (SimRecallRequest, RequestCode),
        fields: &[(&str, &str)],
        body: &[u8],
        context: &mut SimContext<'_>,
    ) {
        let opaque = self.client.request_fields(code, fields, body, context.out);
        self.pending.insert(opaque.0, ask);
    }

    pub fn send(&mut self, context: &mut SimContext<'_>) {
        let (number, delay) = (context.queues.number(), 1 + context.rng.below(DELAY_MS_MAX));
        let properties = format!("UNIQ_KEY\u{1}{number}\u{2}TIMER_DELAY_MS\u{1}{delay}\u{2}");
        let fields = [
            ("a", "PG"),
            ("b", TOPIC),
            ("c", "TBW102"),
            ("d", "1"),
            ("e", "0"),
            ("f", "0"),
            ("g", "1600000000000"),
            ("h", "0"),
            ("i", &properties),
        ];
        let ask = (SimRecallRequest::Send(number), RequestCode::SendMessageV2);
        self.request(ask, &fields, body(number).as_bytes(), context);
    }

    /// Recalls one of the latest messages, perhaps again.
    fn recall(&mut self, context: &mut SimContext<'_>) {
        let latest = &self.handles[self.handles.len().saturating_sub(6)..];
        if let Some((number, handle)) = context.pick(latest) {
            context.recalls.recall_sent(number);
            let ask = (SimRecallRequest::Recall(number), RequestCode::RecallMessage);
            let fields = [("topic", TOPIC), ("recallHandle", &handle)];
            self.request(ask, &fields, &[], context);
        }
    }

    fn pull(&mut self, context: &mut SimContext<'_>) {
        let offset = self.next.to_string();
        let fields = [
            ("consumerGroup", "G1"),
            ("topic", TOPIC),
            ("queueId", "0"),
            ("queueOffset", &offset),
            ("maxMsgNums", "32"),
            ("sysFlag", "4"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "0"),
            ("subscription", "*"),
            ("subVersion", "0"),
        ];
        let ask = (SimRecallRequest::Pull, RequestCode::PullMessage);
        self.request(ask, &fields, &[], context);
    }

    fn on_response(&mut self, answer: &CommandRef<'_>, context: &mut SimContext<'_>) -> SimResult {
        use ResponseCode::{IllegalOperation, ServiceNotAvailable, Success, SystemBusy};
        let ask = self.pending.remove(&answer.opaque.0);
        match (ask, ResponseCode::from_wire(answer.code)) {
            (Some(SimRecallRequest::Greeting), Some(Success)) => self.is_open = true,
            (Some(SimRecallRequest::Send(number)), Some(Success)) => {
                context.recalls.confirmed(number);
                let header = SendMessageResponse::parse(&answer.ext).ok();
                let handle = header.and_then(|header| header.recall_handle);
                let handle = handle.ok_or_else(|| unexpected(CLIENT, "no handle"))?;
                if !context.once_in(3) {
                    self.handles.push((number, handle.to_string()));
                }
            }
            (Some(SimRecallRequest::Recall(number)), Some(Success)) => {
                context.counters.count("recall");
                // A crash must not undo it.
                context.queues.answered += 1;
                context.recalls.recalled(number)?;
            }
            (Some(SimRecallRequest::Recall(number)), Some(IllegalOperation)) => {
                context.counters.count("late recall");
                context.recalls.recall_refused(number);
            }
            (Some(SimRecallRequest::Recall(number)), Some(ServiceNotAvailable)) => {
                context.recalls.recall_refused(number);
            }
            (Some(SimRecallRequest::Pull), Some(Success)) => {
                for record in RemotingRecords::new(answer.body) {
                    let record = record.map_err(|broken| unexpected(CLIENT, broken))?;
                    let offset = record.queue_offset as u64;
                    context.counters.count("timed message");
                    context.recalls.read(check_body(record.body)?, offset)?;
                    self.next = self.next.max(offset + 1);
                }
                self.pull(context);
            }
            (Some(SimRecallRequest::Send(_)), Some(SystemBusy | ServiceNotAvailable))
            | (Some(SimRecallRequest::Pull), Some(ResponseCode::PullNotFound)) => {}
            other => return Err(unexpected(CLIENT, (other, &answer.remark))),
        }
        Ok(())
    }
}

impl SimClient for SimRecallClient {
    fn wire(&self) -> Protocol {
        Protocol::Rocketmq
    }

    fn connected(&mut self, context: &mut SimContext<'_>) {
        self.unread.clear();
        let code = RequestCode::GetBrokerClusterInfo;
        self.request((SimRecallRequest::Greeting, code), &[], &[], context);
    }

    fn is_open(&self) -> bool {
        self.is_open
    }

    fn act(&mut self, context: &mut SimContext<'_>) {
        match context.rng.below(10) {
            _ if self.pending.len() >= REQUESTS_MAX => {}
            0..5 => self.send(context),
            5..9 => self.recall(context),
            _ => self.pull(context),
        }
    }

    fn receive(&mut self, bytes: &[u8], context: &mut SimContext<'_>) -> SimResult {
        let mut unread = std::mem::take(&mut self.unread);
        unread.extend_from_slice(bytes);
        let done = RemotingClient::read(&unread, |answer| self.on_response(answer, context))?;
        self.unread = unread.split_off(done);
        Ok(())
    }

    fn is_done(&self) -> bool {
        false
    }

    fn disconnected(&mut self, _context: &mut SimContext<'_>) {
        self.is_open = false;
        self.pending.clear();
    }

    fn unanswered(&self) -> Option<String> {
        (!self.pending.is_empty()).then(|| format!("{:?}", self.pending))
    }

    fn consumed_queues(&self) -> Vec<ScenarioQueue> {
        Vec::new()
    }

    fn drain_queues(&mut self, context: &mut SimContext<'_>) {
        self.pull(context);
    }

    fn settle_all(&mut self, _context: &mut SimContext<'_>) -> bool {
        false
    }

    fn finish(&mut self, _context: &mut SimContext<'_>) {}
}

/// Runs the first scenarios with recalls, which must contain these events, too.
pub fn run_with_recalls(setup: SimSetup, scenarios: usize, expected: &[&'static str]) {
    let mut counts = SimCounters::default();
    let expected = [expected, &["recall", "late recall", "timed message"]].concat();
    for (done, seed) in (FIRST_SEED..).step_by(2).take(scenarios).enumerate() {
        if done >= support::seed_count(scenarios) && counts.missing(&expected).is_empty() {
            break;
        }
        let seen = super::run_on(setup, seed, InjectedBug::NoBug);
        counts.add(&seen.unwrap_or_else(|failure| panic!("seed {seed}: {failure}")));
    }
    assert_eq!(counts.missing(&expected), Vec::<&str>::new(), "{counts:?}");
}

#[test]
fn recalls_survive_crashes() {
    run_with_recalls(SimSetup::Single, 6, &["crash", "change of the lead"]);
}
