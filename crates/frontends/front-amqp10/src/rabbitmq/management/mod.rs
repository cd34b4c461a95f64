//! Management over AMQP: requests in the style of HTTP, on a pair of links with one name.
//!
//! ```text
//! sender   ── subject: PUT, to: /queues/q, reply-to: $me, message-id: 7, a map ─▶ /management
//! receiver ◀─ subject: 201, correlation-id: 7, a map ──────────────────────────── /management
//! ```
//!
//! The rules and texts are those of AMQP 0-9-1, from `declarations`. The connection's input waits for each response,
//! so a request sees the effects of all frames before it. As in RabbitMQ, a missing right ends the session, and so
//! does a request that cannot be answered.

mod bindings;
mod exchanges;
mod queues;
mod rehearsal;
mod request;
mod response;
pub(crate) mod token;

use std::rc::Rc;

use amqp10::{Attach, Map, Message, Outcome, Role, Source, Target, Value, condition};
use broker::command_batch::DeliveryOutcome;
use broker::event::Delivery;
use broker::id::QueueId;
use broker::limits_met::Limit;
use broker::record::Record;
use formats::amqp10::delivery::Amqp10Delivery;
use gateway::guard::Rehearsal;
use gateway::refused_change::RefusedChange;

use crate::error::Amqp10Error;
use crate::incoming::{ArrivedMessage, TransferVerdict};
use crate::node::{AttachAnswer, AttachStep, LinkSource, SourceNode, TargetNode};
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;
use request::ManagementRequest;
use response::{ManagementFailure, ManagementResponse, ManagementResult, ManagementStep};

pub(crate) const ADDRESS: &str = "/management";
const PAIRED: &str = "paired";
/// Sends the response to the other link of the pair (Link Pairing 1.0, section 2.1).
const REPLY_TO_PAIR: &str = "$me";
/// As much as a declaration of AMQP 0-9-1 can have in a default frame.
const REQUEST_BYTES_MAX: usize = 128 << 10;

/// For both links of a pair.
pub(crate) fn attach(
    attach: &Attach<'_>,
    _scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    if attach.properties.get(PAIRED) != Some(Value::Bool(true)) {
        return Err(Amqp10Error::invalid_field(
            "the link property 'paired' must be true",
        ));
    }
    let (address, mut properties) = (Some(ADDRESS), Vec::new());
    Value::Map(Map::of(&[(Value::Symbol(PAIRED), Value::Bool(true))])).encode(&mut properties);
    Ok(match attach.role {
        Role::Sender => {
            let answer = AttachAnswer::of_target(
                &Target {
                    address,
                    ..Target::default()
                }
                .into(),
            );
            let node = Rc::new(ManagementTarget {
                pair: attach.name.into(),
            });
            AttachStep::Target(
                node,
                AttachAnswer {
                    properties,
                    ..answer
                },
            )
        }
        Role::Receiver => {
            let answer = AttachAnswer::of_source(&Source {
                address,
                ..Source::default()
            });
            let source = LinkSource {
                node: Rc::new(ManagementSource),
                consumer: None,
                filters: Vec::new(),
                selector: None,
            };
            AttachStep::Source(
                Box::new(source),
                AttachAnswer {
                    properties,
                    ..answer
                },
            )
        }
    })
}

/// Has no queue: its responses are sent settled.
struct ManagementSource;

impl SourceNode for ManagementSource {
    fn describe(&self, _delivery: &Delivery, _record: &Record<'_>) -> Amqp10Delivery<'_> {
        unreachable!("the link has no consumer")
    }

    fn outcome(
        &self,
        _outcome: &Outcome<'_>,
        _queue: QueueId,
        _scope: &Amqp10Scope<'_, '_>,
    ) -> DeliveryOutcome {
        unreachable!("the link has no unsettled deliveries")
    }
}

struct ManagementTarget {
    /// The name of both links.
    pair: Box<str>,
}

impl TargetNode for ManagementTarget {
    fn rehearse(&self, payload: &[u8], _: &Amqp10Scope<'_, '_>, rehearsal: &Rehearsal<'_, '_>) {
        if payload.len() <= REQUEST_BYTES_MAX
            && let Ok(message) = Message::scan_in_any_order(payload)
            && let Ok(request) = ManagementRequest::read(&message)
        {
            rehearsal::rehearse(request, rehearsal);
        }
    }

    fn receive(
        &self,
        message: &ArrivedMessage<'_>,
        session: &mut Amqp10Session,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<TransferVerdict, Amqp10Error> {
        if message.transaction.is_some() {
            return Err(Amqp10Error::not_implemented("management in a transaction"));
        }
        if message.payload.len() > REQUEST_BYTES_MAX {
            let text =
                format!("a management request must not be larger than {REQUEST_BYTES_MAX} bytes");
            return Err(Amqp10Error::new(condition::MESSAGE_SIZE_EXCEEDED, text)
                .at(Limit::fixed("bytes of a management request")));
        }
        // RabbitMQ's client for Python puts a null body before the properties.
        let request = Message::scan_in_any_order(message.payload)?;
        match self.requester(&request, session) {
            Ok(requester) => requester.proceed(begin(&request, scope), session, scope),
            Err(text) => session.fail(
                &Amqp10Error::new(condition::PRECONDITION_FAILED, text),
                scope,
            ),
        }
        Ok(TransferVerdict::Accepted)
    }

    /// An alarm may need a purge or a deletion.
    fn publishes(&self) -> bool {
        false
    }
}

impl ManagementTarget {
    fn requester(
        &self,
        request: &Message<'_>,
        session: &Amqp10Session,
    ) -> Result<ManagementRequester, &'static str> {
        if request.properties.reply_to != Some(REPLY_TO_PAIR) {
            return Err("the reply-to of a management request must be '$me'");
        }
        let mut own_links = session
            .outgoing
            .iter()
            .filter(|(_, link)| link.consumer.is_none());
        let pair = own_links.find(|(_, link)| {
            link.identity.name == self.pair && link.identity.address.as_deref() == Some(ADDRESS)
        });
        let (handle, link) = pair.ok_or("received transfer on half open management link pair")?;
        if link.credit.left() == 0 {
            return Err("insufficient credit (0) for the management link to the client");
        }
        let mut request_id = Vec::new();
        request.properties.message_id.encode(&mut request_id);
        Ok(ManagementRequester {
            handle: *handle,
            request_id,
        })
    }
}

/// Where the response to a request goes.
struct ManagementRequester {
    handle: u32,
    /// An encoded value.
    request_id: Vec<u8>,
}

impl ManagementRequester {
    fn proceed(
        self,
        step: ManagementResult,
        session: &mut Amqp10Session,
        scope: &mut Amqp10Scope<'_, '_>,
    ) {
        let response = match step {
            Ok(ManagementStep::Wait(token, then)) => {
                return scope.client.answers.wait(
                    token,
                    session.channel,
                    move |session, answer, scope| {
                        self.proceed(then(answer, scope), session, scope);
                    },
                );
            }
            Ok(ManagementStep::Done(response)) => response,
            Err(ManagementFailure::Answered(status, error)) => {
                ManagementResponse::of(status, Value::String(&error.text(&scope.client.vhost)))
            }
            Err(ManagementFailure::Unauthorized(error)) => return session.fail(&error, scope),
        };
        let payload = response.to_message(Value::decode(&self.request_id).unwrap_or_default());
        if !session.send_own_message(self.handle, &payload, scope) {
            session.fail(
                &Amqp10Error::limit(
                    Limit::fixed("unsent management responses"),
                    "the management link to the client has no room for the response",
                ),
                scope,
            );
        }
    }
}

fn begin(message: &Message<'_>, scope: &mut Amqp10Scope<'_, '_>) -> ManagementResult {
    let request = ManagementRequest::read(message)?;
    match request.counts_messages() {
        true => Ok(ManagementStep::after(scope.barrier(), move |_, scope| {
            execute_audited(request, scope)
        })),
        false => execute_audited(request, scope),
    }
}

/// The broker reports the refusals of the changes that reach it.
fn execute_audited(
    request: ManagementRequest,
    scope: &mut Amqp10Scope<'_, '_>,
) -> ManagementResult {
    let change = request.change();
    let step = execute(request, scope);
    if let (Err(failure), Some((kind, name))) = (&step, change) {
        let reason = failure.text(&scope.client.vhost);
        scope
            .cx
            .connections
            .change_refused(scope.client.session, RefusedChange { kind, name, reason });
    }
    step
}

fn execute(request: ManagementRequest, scope: &mut Amqp10Scope<'_, '_>) -> ManagementResult {
    match request {
        ManagementRequest::ShowQueue(name) => queues::show(&name, scope),
        ManagementRequest::DeclareQueue(name, fields) => queues::declare(name, fields, scope),
        ManagementRequest::PurgeQueue(name) => queues::purge(name, scope),
        ManagementRequest::DeleteQueue(name) => queues::delete(&name, scope),
        ManagementRequest::DeclareExchange(name, fields) => exchanges::declare(name, fields, scope),
        ManagementRequest::DeleteExchange(name) => exchanges::delete(&name, scope),
        ManagementRequest::ListBindings(binding) => bindings::list(&binding, scope),
        ManagementRequest::Bind { binding, arguments } => {
            bindings::bind(&binding, &arguments, scope)
        }
        ManagementRequest::Unbind { binding, digest } => bindings::unbind(&binding, &digest, scope),
        ManagementRequest::RenewToken(new) => token::renew(&new.0, scope),
    }
}
