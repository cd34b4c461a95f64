//! The clients of all virtual hosts with what they send and receive. Rates are those since the survey before.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use broker::command_batch::TalliedSend;
use broker::id::{QueueId, SessionId};
use control::lists;
use control::queries;
use control::rabbitmq::clients::given_name;
use gateway::frontend::Protocol;
use gateway::report::GroupReport;
use server::mailbox::{ControlHandle, LoopEnded};

/// A survey is used for so long. It is shorter than the interval in which the console asks.
const AGE_MAX: Duration = Duration::from_secs(4);
/// The same for one that has only begun to count.
const FIRST_AGE_MAX: Duration = Duration::from_secs(1);
/// A connected publisher that has fallen silent keeps its edge for so long.
const SILENCE_MAX: Duration = Duration::from_secs(600);
/// Beyond so many sends, silent ones are not kept.
const SENDS_MAX: usize = 50_000;

#[derive(Default)]
pub(crate) struct FlowSurveys(Mutex<Option<Arc<FlowSurvey>>>);

pub(super) struct FlowSurvey {
    at: Instant,
    lead: u64,
    pub has_rates: bool,
    pub is_estimate: bool,
    pub clients: HashMap<SessionId, SurveyedClient>,
    pub sends: BTreeMap<TalliedSend, SurveyedSend>,
    pub reads: BTreeMap<(SessionId, QueueId), SurveyedRead>,
    pub groups: Vec<GroupReport>,
}

pub(super) struct SurveyedClient {
    /// Its own name, or else its host.
    pub name: Box<str>,
    pub has_own_name: bool,
    /// The id of its user.
    pub owner: Option<Arc<str>>,
    pub protocol: Protocol,
}

pub(super) struct SurveyedSend {
    pub rate: f64,
    pub by_queue: Vec<(QueueId, f64)>,
    seen_at: Instant,
}

/// The consumers that one connection has of one queue.
#[derive(Default)]
pub(super) struct SurveyedRead {
    /// `None` at first, and if a consumer reads several queues.
    pub rate: Option<f64>,
    delivered: u64,
    is_shared: bool,
}

impl FlowSurveys {
    pub(super) fn recent(&self, handle: &ControlHandle) -> Result<Arc<FlowSurvey>, LoopEnded> {
        let (mut last, lead) = (
            self.0.lock().unwrap_or_else(PoisonError::into_inner),
            handle.lead()?,
        );
        last.take_if(|survey| survey.lead != lead);
        let is_recent = |it: &&Arc<FlowSurvey>| {
            it.at.elapsed() < if it.has_rates { AGE_MAX } else { FIRST_AGE_MAX }
        };
        if let Some(survey) = last.as_ref().filter(is_recent) {
            return Ok(Arc::clone(survey));
        }
        let survey = FlowSurvey::take(handle, lead, last.as_deref())?;
        Ok(Arc::clone(last.insert(Arc::new(survey))))
    }
}

impl FlowSurvey {
    fn take(
        handle: &ControlHandle,
        lead: u64,
        last: Option<&FlowSurvey>,
    ) -> Result<FlowSurvey, LoopEnded> {
        let (tally, at) = (queries::take_publish_tally(handle)?, Instant::now());
        let mut survey = FlowSurvey {
            at,
            lead,
            has_rates: tally.is_some(),
            is_estimate: tally.as_ref().is_some_and(|(it, _)| it.is_estimate()),
            clients: clients(handle)?,
            sends: BTreeMap::new(),
            reads: BTreeMap::new(),
            groups: lists::connected_groups_in(handle, None)?,
        };
        if let Some((tally, ms)) = tally {
            let rate = |messages: u64| messages as f64 * 1000.0 / ms.max(1) as f64;
            for (send, counted) in tally.sends {
                let by_queue = counted.by_queue.into_iter();
                let surveyed = SurveyedSend {
                    rate: rate(counted.messages),
                    by_queue: by_queue.map(|(id, count)| (id, rate(count))).collect(),
                    seen_at: at,
                };
                survey.sends.insert(send, surveyed);
            }
        }
        last.into_iter().for_each(|last| survey.keep_silent(last));
        survey.add_reads(handle, last.filter(|_| survey.has_rates))?;
        Ok(survey)
    }

    fn keep_silent(&mut self, last: &FlowSurvey) {
        for (send, before) in &last.sends {
            if self.sends.len() < SENDS_MAX
                && self.clients.contains_key(&send.session)
                && before.seen_at.elapsed() < SILENCE_MAX
            {
                // One queue is enough to name the target of a message without an exchange.
                let queues = before.by_queue.iter().take(1);
                (self.sends.entry(send.clone())).or_insert_with(|| SurveyedSend {
                    rate: 0.0,
                    by_queue: queues.map(|(id, _)| (*id, 0.0)).collect(),
                    seen_at: before.seen_at,
                });
            }
        }
    }

    fn add_reads(
        &mut self,
        handle: &ControlHandle,
        last: Option<&FlowSurvey>,
    ) -> Result<(), LoopEnded> {
        for (session, consumer) in lists::attached_consumers(handle)? {
            for queue in &consumer.queues {
                let read = self.reads.entry((session, *queue)).or_default();
                read.delivered += consumer.counters.delivered;
                read.is_shared |= consumer.queues.len() > 1;
            }
        }
        let Some(last) = last else {
            return Ok(());
        };
        let seconds = self.at.duration_since(last.at).as_secs_f64();
        for (key, read) in self.reads.iter_mut().filter(|(_, read)| !read.is_shared) {
            let before = last.reads.get(key).map_or(0, |read| read.delivered);
            read.rate = Some(read.delivered.saturating_sub(before) as f64 / seconds);
        }
        Ok(())
    }
}

fn clients(handle: &ControlHandle) -> Result<HashMap<SessionId, SurveyedClient>, LoopEnded> {
    let mut clients = HashMap::new();
    lists::each_connection(handle, &mut |connection| {
        let name = given_name(&connection);
        let has_own_name = !name.is_empty();
        let client = SurveyedClient {
            name: match has_own_name {
                true => name,
                false => connection
                    .peer
                    .remote
                    .ip()
                    .to_canonical()
                    .to_string()
                    .into(),
            },
            has_own_name,
            owner: connection.owner,
            protocol: connection.peer.protocol,
        };
        clients.insert(connection.session, client);
    })?;
    Ok(clients)
}
