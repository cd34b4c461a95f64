//! A client counts as one of the JMS clients of its virtual host: they get advisories about it, and it can manage the
//! scheduler's jobs.

use std::sync::Arc;

use declarations::activemq::destination::{DestinationName, is_plain};
use declarations::activemq::names::MANAGEMENT;
use declarations::activemq::object::JmsObject;
use declarations::activemq::wildcard::is_wildcard;
use declarations::rabbitmq::error::AmqpError;
use formats::convert::from_openwire::STOMP_CONNECTION;
use gateway::access::Action;
use gateway::guard::Rights;
use jms::{ClientNotice, JobRequest, is_management};
use md5::{Digest, Md5};
use openwire::{
    ConnectionId, ConnectionInfo, ConsumerId, ConsumerInfo, DestinationKind, MessageId, ProducerId,
};
use stomp::StompFrame;

use super::error::{AdapterError, AdapterResult};
use super::jms_message::with_content;
use super::send::is_jms_topic;
use super::steps::AdapterStep;
use super::{AT, StompAdapter};
use crate::connection::{AmqpConnection, AmqpScope};
use crate::pending::{AmqpContinuation, PendingMethod};

/// The session of a JMS connection that needs no command.
const SESSION: i64 = -1;

#[derive(Default)]
pub(super) struct JmsIdentity {
    /// The id of the connection; empty before the login.
    pub id: String,
    /// From the login until the connection ends.
    is_announced: bool,
    /// It has subscribed with `activemq.noLocal`, so its messages must name their sender.
    pub has_no_local: bool,
    /// A plugin or a policy needs its deliveries.
    pub reports_deliveries: bool,
    last_message: i64,
}

impl JmsIdentity {
    /// The client has logged in. `session_name` is random.
    pub fn open(
        session_name: &str,
        client_id: &str,
        conn: &AmqpConnection,
        scope: &AmqpScope<'_, '_>,
    ) -> JmsIdentity {
        let number = u128::from_be_bytes(Md5::digest(session_name).into()) >> 64;
        let id = format!("{STOMP_CONNECTION}{number:016x}");
        let (value, user) = (id.as_str().into(), conn.client.user_name());
        let info = Box::new(ConnectionInfo {
            connection_id: Some(ConnectionId { value }),
            client_id: Some(if client_id.is_empty() { &id } else { client_id }.into()),
            user_name: Some(user.into()),
            ..ConnectionInfo::default()
        });
        let user = conn.client.user_id();
        scope.shared.jms.notify(
            scope.cx.names,
            ClientNotice::Connected(conn.session, user, info),
        );
        JmsIdentity {
            id,
            is_announced: true,
            reports_deliveries: scope
                .shared
                .jms
                .state(scope.cx.names)
                .policy_steps
                .delivering,
            ..JmsIdentity::default()
        }
    }

    pub fn next_message_id(&mut self) -> MessageId {
        self.last_message += 1;
        MessageId {
            producer_id: Some(ProducerId {
                connection_id: self.id.as_str().into(),
                session_id: SESSION,
                value: 1,
            }),
            producer_sequence_id: self.last_message,
            ..MessageId::default()
        }
    }

    pub fn consumer_id(&self, number: u64) -> ConsumerId {
        ConsumerId {
            connection_id: self.id.as_str().into(),
            session_id: SESSION,
            value: number.cast_signed(),
        }
    }

    /// The notice of a new subscription, unless JMS clients cannot name its queue. As in ActiveMQ's dialect, an
    /// exchange is a temporary topic, for which bridges do not forward.
    pub fn subscribed(
        &self,
        (number, (exchange, key)): (u64, (&str, &str)),
        info: ConsumerInfo,
        conn: &AmqpConnection,
    ) -> Option<ClientNotice> {
        let place = match exchange {
            _ if !self.is_announced => return None,
            "" if !is_plain(key) || is_wildcard(key) => return None,
            "" => DestinationName::new(DestinationKind::Queue, key),
            _ => DestinationName::of_exchange(exchange, key),
        };
        let info = Box::new(ConsumerInfo {
            consumer_id: Some(self.consumer_id(number)),
            destination: Some(place.destination()),
            ..info
        });
        Some(ClientNotice::Subscribed(conn.session, number, place, info))
    }

    pub fn unsubscribed(&self, number: u64, conn: &AmqpConnection, scope: &AmqpScope<'_, '_>) {
        if self.is_announced {
            scope.shared.jms.notify(
                scope.cx.names,
                ClientNotice::Unsubscribed(conn.session, number),
            );
        }
    }

    pub fn close(&mut self, conn: &AmqpConnection, scope: &AmqpScope<'_, '_>) {
        if std::mem::take(&mut self.is_announced) {
            scope
                .shared
                .jms
                .notify(scope.cx.names, ClientNotice::Disconnected(conn.session));
        }
    }
}

impl StompAdapter {
    /// Executes a SEND to a topic that names a service of ActiveMQ. Returns whether it does.
    pub(super) fn request_service(
        &mut self,
        frame: &StompFrame<'_>,
        topic: &DestinationName,
        reply_queue: Option<Arc<str>>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<bool> {
        let reply_to = reply_queue.as_deref().or(frame.header("reply-to"));
        if !is_management(topic) || !scope.shared.jms.settings.scheduler.is_on {
            return Ok(false);
        }
        let rights = &jms_rights(conn, scope);
        let management = JmsObject::Topic(MANAGEMENT);
        rights.permit_jms_send(&management, scope.cx)?;
        if !rights.permits_jms(Action::Configure, &management, scope.cx) {
            return Err(not_permitted("manage", MANAGEMENT, conn));
        }
        let message = with_content(frame)?;
        let is_listing = JobRequest::is_listing(&message)?;
        let reply = reply_to.filter(|_| is_listing).map(|name| {
            let name = name.strip_prefix("/queue/").unwrap_or(name);
            DestinationName::new(DestinationKind::Queue, name)
        });
        if let Some(reply) = &reply {
            rights.permit_jms_send(&reply.object(), scope.cx)?;
            let queue = scope.cx.names.queue(&reply.name);
            queue.ok_or_else(|| AmqpError::no_queue(&reply.name))?;
        }
        let request = JobRequest::of(&message, reply.as_ref(), rights, scope.cx)?;
        let token = conn.pending.new_token(AT.channel);
        let command = rights.permit(request.command(token), scope.cx)?;
        conn.wait(PendingMethod {
            first: token,
            unanswered: 1,
            method: AT,
            continuation: AmqpContinuation::Checked,
        });
        conn.command(command, scope);
        self.steps.push_back(AdapterStep::Finish);
        Ok(true)
    }
}

/// The guard has rules for ActiveMQ's services only among those for JMS clients.
pub(super) fn jms_rights(conn: &AmqpConnection, scope: &AmqpScope<'_, '_>) -> Rights {
    let user = conn.client.user().expect("it has logged in to send");
    let entries = scope.shared.jms.settings.authorization.clone();
    Rights::jms(user.clone(), conn.session, entries)
}

/// The destination that a JMS message with this route names.
pub(super) fn jms_place(route @ (exchange, key): (&str, &str)) -> DestinationName {
    if is_jms_topic(route) {
        DestinationName::new(DestinationKind::Topic, key)
    } else {
        DestinationName::of_exchange(exchange, key)
    }
}

/// Records the use of a topic. With ActiveMQ's authorization, the first use needs the right `admin`.
pub(super) fn use_topic(
    topic: &DestinationName,
    conn: &AmqpConnection,
    scope: &AmqpScope<'_, '_>,
) -> AdapterResult<()> {
    let (mut jms, rights) = (scope.shared.jms.state(scope.cx.names), conn.client.rights());
    if !jms.permits_use(topic, rights, scope.cx) {
        return Err(not_permitted("create", &topic.name, conn));
    }
    let added = (rights.user()).and_then(|user| jms.use_topic(topic, user.id()));
    jms.topics.count_published(&topic.name);
    drop(jms);
    if let Some(advisory) = added {
        scope
            .shared
            .jms
            .notify(scope.cx.names, ClientNotice::Advised(advisory));
    }
    Ok(())
}

fn not_permitted(what: &str, topic: &str, conn: &AmqpConnection) -> AdapterError {
    let user = conn.client.user_name();
    AmqpError::refused(format!("user '{user}' may not {what} topic '{topic}'")).into()
}
