//! The session of a local end, which executes the calls of its plan.

use amqp::Method;
use broker::event::CommandAnswer;
use broker::id::{NamespaceId, SessionId};
use broker::refusal::Refusal;
use declarations::rabbitmq::parameter::cluster_name;

use super::methods::{self, BridgedError, LocalAnswer, LocalMethod};
use crate::calls::{CallError, EndCall};
use crate::end::{EndResult, LinkFault};
use crate::end_context::{CALL_TOKEN, EndContext};

pub(super) struct LocalSession {
    pub id: SessionId,
    pub namespace: NamespaceId,
    /// Set while the broker executes the oldest call. Within, `None` for a change of the plan.
    executing: Option<Option<LocalAnswer>>,
}

impl LocalSession {
    pub fn open(vhost: &str, cx: &mut EndContext<'_, '_>) -> EndResult<LocalSession> {
        let topology = cx.cx.topology;
        let namespace = topology.namespace(vhost);
        let namespace = namespace.ok_or_else(|| LinkFault::new(format!("no vhost '{vhost}'")))?;
        let session = LocalSession {
            id: cx.open_session(),
            namespace: namespace.id,
            executing: None,
        };
        cx.connected(Some(cluster_name(topology)))?;
        Ok(session)
    }

    /// Selects the names of its virtual host.
    pub fn enter(&self, cx: &mut EndContext<'_, '_>) {
        cx.cx.names = cx.cx.topology.scope(self.namespace);
    }

    /// Whether its virtual host is deleted. Another one may have the name by now.
    pub fn is_orphaned(&self, cx: &EndContext<'_, '_>) -> bool {
        let topology = cx.cx.topology;
        let named = topology.namespace(topology.namespace_name(self.namespace));
        named.is_none_or(|named| named.id != self.namespace)
    }

    /// Whether the session must not give commands: a change of the topology is under way.
    pub fn is_busy(&self) -> bool {
        self.executing.is_some()
    }

    /// Executes calls until one needs the broker.
    pub fn execute_calls(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        while self.executing.is_none() {
            self.enter(cx);
            let translated = match cx.attempt.calls.waiting.front() {
                None => break,
                Some(EndCall::Change(..)) => {
                    let command = cx.called_change().expect("just matched");
                    cx.command(self.id, command);
                    self.executing = Some(None);
                    break;
                }
                Some(EndCall::Method(payload)) => {
                    let method = Method::decode(payload).expect("encoded by `Calls`");
                    methods::local_method(&method, (self.id, CALL_TOKEN), cx.cx)
                }
            };
            match translated {
                Ok(LocalMethod {
                    command: Some(command),
                    answer,
                }) => {
                    cx.command(self.id, command);
                    self.executing = Some(Some(answer));
                }
                Ok(LocalMethod { answer, .. }) => self.answer(Ok(Some(answer)), cx)?,
                Err(error) => self.answer(Err(error), cx)?,
            }
        }
        Ok(())
    }

    /// The broker has answered the command with [`CALL_TOKEN`].
    pub fn executed(
        &mut self,
        result: Result<CommandAnswer, Refusal>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        self.enter(cx);
        let answer = self.executing.take().flatten();
        self.answer(result.map(|_| answer).map_err(BridgedError::from), cx)
    }

    fn answer(
        &self,
        result: Result<Option<LocalAnswer>, BridgedError>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let names = cx.cx.names;
        let answer = match &result {
            Ok(None) => Ok(None),
            Ok(Some(LocalAnswer::Fixed(method))) => Ok(Some(*method)),
            Ok(Some(LocalAnswer::Queue(name))) => {
                let report = (names.queue(name)).and_then(|it| (cx.cx.queue_report)(it.id));
                let status = report.map(|report| report.status).unwrap_or_default();
                Ok(Some(Method::QueueDeclareOk {
                    queue: name,
                    message_count: u32::try_from(status.ready).unwrap_or(u32::MAX),
                    consumer_count: status.consumers,
                }))
            }
            Err(error) => Err(CallError {
                code: error.code().code(),
                text: error.text(names),
            }),
        };
        cx.answer_call(answer)
    }
}
