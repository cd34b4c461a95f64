//! Implements the queue class.

use std::sync::Arc;

use amqp::Method;
use broker::command_batch::{Command, DeleteCondition};
use broker::event::{CommandAnswer, QueueStatus};
use broker::id::QueueId;
use broker::refusal::{Refusal, ResourceKind};
use broker::topology::{BindingTargetName, QueueType, TopologyAnswer, TopologyChange};
use declarations::predeclared::is_reserved_name;
use declarations::rabbitmq::arguments::name_prefix;
use declarations::rabbitmq::error::AmqpError;
use declarations::rabbitmq::exchange::{BindingEnds, stripped};
use declarations::rabbitmq::queue::QueueDeclaration;
use declarations::rabbitmq::requester::{ChangeRequester, QueueRefusal};
use declarations::rabbitmq::{queue_type, sharding};
use declarations::resource::Resource;
use gateway::access::Action;
use jms::STOMP_SUBSCRIPTION;

use crate::connection::{AmqpConnection, AmqpScope, MethodRef};
use crate::declaring::CheckedDeclaration;
use crate::pending::AmqpContinuation;

/// An existing queue that the connection may use.
pub(crate) struct ResolvedQueue {
    pub id: QueueId,
    pub name: Arc<str>,
    pub queue_type: QueueType,
}

/// A queue.declare for a name that the user may configure.
pub(crate) struct AuthorizedQueue {
    declaration: QueueDeclaration,
    /// The server has chosen the name.
    is_ours: bool,
    nowait: bool,
}

impl AmqpConnection {
    pub fn queue_method(
        &mut self,
        at: MethodRef,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        if self.reply_queue_method(at, method, scope)? {
            return Ok(());
        }
        match *method {
            Method::QueueDeclare { passive: false, .. } => {
                let asked = self.authorize_queue(method, scope)?;
                scope.shared.counts.count_declared_queue();
                let checked = self.check_queue(asked, scope)?;
                self.declare(at, checked, scope)
            }
            Method::QueueDeclare { .. } | Method::QueueBind { .. } => {
                let checked = self.check_queue_use(at, method, scope)?;
                self.declare(at, checked, scope)
            }
            Method::QueueUnbind {
                queue,
                exchange,
                routing_key,
                arguments,
            } => {
                sharding::refuse(scope.cx.names, "unbind", queue)?;
                let (edge, key) =
                    self.queue_binding_ends(at, queue, exchange, routing_key, scope)?;
                let what = AmqpContinuation::Answer {
                    answer: Method::QueueUnbindOk,
                    nowait: false,
                };
                self.unbind(at, edge, &key, arguments, what, scope)
            }
            Method::QueuePurge { queue, nowait } => {
                sharding::refuse(scope.cx.names, "purge", queue)?;
                let name = self.expanded(at.channel, &stripped(queue))?;
                self.authorize(Action::Read, Resource::Queue(&name), scope)?;
                let command = self.requester().purge(scope.cx.names, &name);
                let command = command.map_err(|refusal| refusal.to_error(&name))?;
                let what = AmqpContinuation::Purge { name, nowait };
                self.request_after_publishes(at, what, scope, command)
            }
            Method::QueueDelete {
                queue,
                if_unused,
                if_empty,
                nowait,
            } => {
                sharding::refuse(scope.cx.names, "delete", queue)?;
                let name = self.expanded(at.channel, &stripped(queue))?;
                self.authorize(Action::Configure, Resource::Queue(&name), scope)?;
                let asked = DeleteCondition {
                    if_unused,
                    if_empty,
                };
                let command = match self.requester().deletion(scope.cx.names, &name, asked) {
                    Err(QueueRefusal::Missing) => {
                        let answer = Method::QueueDeleteOk { message_count: 0 };
                        self.send_unless(nowait, at.channel, &answer, scope);
                        return Ok(());
                    }
                    other => other.map_err(|refusal| refusal.to_error(&name))?,
                };
                let what = AmqpContinuation::DeleteQueue {
                    nowait,
                    cancelled: Vec::new(),
                };
                self.request_after_publishes(at, what, scope, command)
            }
            _ => unreachable!("the caller gives methods of this class only"),
        }
    }

    /// Replaces an empty name by the queue declared last on the channel.
    pub fn expanded(&mut self, channel: u16, name: &str) -> Result<Arc<str>, AmqpError> {
        if !name.is_empty() {
            return Ok(name.into());
        }
        let last = self.channels.get(channel)?.last_queue.clone();
        last.ok_or_else(AmqpError::no_previous_queue)
    }

    fn requester(&self) -> ChangeRequester {
        ChangeRequester::Client(self.session)
    }

    /// Finds an existing queue that is not exclusive to another connection.
    pub fn resolve_queue(
        &self,
        name: &str,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<ResolvedQueue, AmqpError> {
        let queue = self.requester().queue(scope.cx.names, name);
        let queue = queue.map_err(|refusal| refusal.to_error(name))?;
        Ok(ResolvedQueue {
            id: queue.id,
            name: queue.spec.name.clone(),
            queue_type: queue.spec.queue_type,
        })
    }

    fn queue_binding_ends(
        &mut self,
        at: MethodRef,
        queue: &str,
        exchange: &str,
        key: &str,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<(BindingEnds, Arc<str>), AmqpError> {
        let (queue, source) = (stripped(queue), stripped(exchange));
        let name = self.expanded(at.channel, &queue)?;
        let key = match (queue.is_empty(), key) {
            (true, "") => name.clone(),
            (_, key) => key.into(),
        };
        self.authorize(Action::Write, Resource::Queue(&name), scope)?;
        if source.is_empty() {
            return Err(AmqpError::default_exchange());
        }
        self.authorize(Action::Read, Resource::Address(&source), scope)?;
        if let Err(QueueRefusal::Locked) = self.requester().queue(scope.cx.names, &name) {
            return Err(AmqpError::locked(&name));
        }
        Ok((
            BindingEnds {
                source,
                target: BindingTargetName::Queue(name),
            },
            key,
        ))
    }

    /// Checks a passive queue.declare, or queue.bind.
    pub fn check_queue_use(
        &mut self,
        at: MethodRef,
        method: &Method<'_>,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<CheckedDeclaration, AmqpError> {
        match *method {
            Method::QueueDeclare {
                queue,
                passive: true,
                nowait,
                ..
            } => {
                let name = sharding::declared(scope.cx.names, stripped(queue));
                self.authorize_any(Resource::Queue(&name), scope)?;
                let queue = self.resolve_queue(&name, scope)?;
                Ok(CheckedDeclaration::ExistingQueue { queue, nowait })
            }
            Method::QueueBind {
                queue,
                exchange,
                routing_key,
                nowait,
                arguments,
            } => {
                sharding::refuse(scope.cx.names, "bind", queue)?;
                let (edge, key) =
                    self.queue_binding_ends(at, queue, exchange, routing_key, scope)?;
                let answer = Method::QueueBindOk;
                let what = AmqpContinuation::Answer { answer, nowait };
                let change = edge.bind(&key, arguments, scope.cx.names)?;
                Ok(CheckedDeclaration::Change(change, what))
            }
            _ => unreachable!("the caller gives these methods only"),
        }
    }

    /// Names the queue of a queue.declare that is not passive, and checks the right for it.
    pub fn authorize_queue(
        &self,
        method: &Method<'_>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<AuthorizedQueue, AmqpError> {
        let Method::QueueDeclare {
            queue,
            passive: false,
            durable,
            exclusive,
            auto_delete,
            nowait,
            arguments,
        } = *method
        else {
            unreachable!("the caller gives this method only")
        };
        let mut name = sharding::declared(scope.cx.names, stripped(queue));
        let is_ours = name.is_empty();
        if is_ours {
            let rights = self.client.rights();
            name = rights.generated_name(&name_prefix(arguments)?, scope.cx);
        }
        let is_shared = durable && !exclusive && !auto_delete;
        let declaration = QueueDeclaration {
            name: name.into(),
            durable,
            exclusive,
            auto_delete,
            arguments: arguments.as_bytes().into(),
            default_type: queue_type::default_of(scope.cx.names, is_shared),
        };
        if is_ours {
            let queue_type = declaration.queue_type()?;
            if !queue_type::can_be_temporary(queue_type) {
                return Err(AmqpError::server_named(queue_type::module_name(queue_type)));
            }
        }
        self.authorize(Action::Configure, Resource::Queue(&declaration.name), scope)?;
        Ok(AuthorizedQueue {
            declaration,
            is_ours,
            nowait,
        })
    }

    /// Compares a declaration with the existing queue, or checks it as that of a new one.
    pub fn check_queue(
        &self,
        asked: AuthorizedQueue,
        scope: &AmqpScope<'_, '_>,
    ) -> Result<CheckedDeclaration, AmqpError> {
        let AuthorizedQueue {
            declaration,
            is_ours,
            nowait,
        } = asked;
        let name = Arc::clone(&declaration.name);
        let known = scope.cx.names.queue(&name);
        if let Some(queue) = known
            && !queue.spec.implicit
        {
            declaration.compare(queue, self.session)?;
            let queue = self.resolve_queue(&name, scope)?;
            return Ok(CheckedDeclaration::ExistingQueue { queue, nowait });
        }
        if known.is_none() && !is_ours && is_reserved_name(&name) {
            return Err(AmqpError::reserved_prefix("queue", &name));
        }
        let mut spec = declaration.client_spec(self.session, scope.cx.names)?;
        spec.declared_by = self.client.user().map(|user| Arc::clone(user.id()));
        spec.ends_with_lead = name.starts_with(STOMP_SUBSCRIPTION);
        let change = TopologyChange::DeclareQueue(spec);
        let what = AmqpContinuation::DeclareQueue {
            declaration: Box::new(declaration),
            nowait,
        };
        Ok(CheckedDeclaration::Change(change, what))
    }

    /// Handles the answer to a declaration.
    pub fn queue_declared(
        &mut self,
        at: MethodRef,
        declaration: QueueDeclaration,
        nowait: bool,
        result: Result<CommandAnswer, Refusal>,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let name = Arc::clone(&declaration.name);
        let status = match result {
            Ok(CommandAnswer::Topology(TopologyAnswer::QueueDeclared { created, .. })) => {
                created.then(QueueStatus::default)
            }
            // From a series.
            Ok(CommandAnswer::Status(status)) => Some(status),
            Ok(_) => None,
            Err(refusal) => {
                // Another client created it first: compare with the existing one.
                let Some(known) = scope.cx.names.queue(&name) else {
                    return Err(AmqpError::not_declared(ResourceKind::Queue, &name, refusal));
                };
                declaration.compare(known, self.session)?;
                None
            }
        };
        if let Some(status) = status {
            self.declare_ok(at.channel, name, status, nowait, scope);
            return Ok(());
        }
        let queue = self.resolve_queue(&name, scope)?;
        self.count_queue(at, queue, nowait, scope)
    }

    /// Requests the counts for declare-ok. This also renews the queue's lease.
    pub fn count_queue(
        &mut self,
        at: MethodRef,
        queue: ResolvedQueue,
        nowait: bool,
        scope: &mut AmqpScope<'_, '_>,
    ) -> Result<(), AmqpError> {
        let ResolvedQueue {
            id: queue, name, ..
        } = queue;
        let what = AmqpContinuation::CountQueue { name, nowait };
        self.request_after_publishes(at, what, scope, move |token| Command::Status {
            token,
            queue,
        })
    }

    pub fn declare_ok(
        &mut self,
        channel: u16,
        name: Arc<str>,
        status: QueueStatus,
        nowait: bool,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let answer = Method::QueueDeclareOk {
            queue: &name,
            message_count: u32::try_from(status.ready).unwrap_or(u32::MAX),
            consumer_count: status.consumers,
        };
        self.send_unless(nowait, channel, &answer, scope);
        self.set_last_queue(channel, Some(name));
    }

    pub fn set_last_queue(&mut self, channel: u16, name: Option<Arc<str>>) {
        if let Some(channel) = self.channels.find(channel) {
            channel.last_queue = name;
        }
    }
}
