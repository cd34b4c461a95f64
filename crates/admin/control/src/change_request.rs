//! Passes each change that an operator requests to the module that makes it.

use api::answer::{ChangeOutcome, TransferOutcome};
use api::json::to_json;
use api::request::{ChangeRequest, UserChange};
use broker::command_batch::DeleteCondition;
use broker::shard_state::TransactionDecision;
use broker::topology::{PauseTarget, UnusedCondition};
use config::LEVELS;
use serde_json::Value;
use server::system::alarm::AlarmChange;

use super::addresses::DelayedMessageFate;
use super::messages::{replays, scheduled, send, transfer};
use super::runtime;
use super::service::ControlState;
use super::{
    addresses, bindings, changes, group_offsets, groups, parameters, policies, transactions, users,
};
use crate::error::ControlError;
use crate::rabbitmq::{self, without_effect};

/// The result of any change.
pub(super) struct ChangeResult {
    pub json: Value,
    /// Messages that were deleted or moved, for the audit log.
    pub messages: u64,
}

impl From<ChangeOutcome> for ChangeResult {
    fn from(outcome: ChangeOutcome) -> ChangeResult {
        ChangeResult {
            json: to_json(&outcome),
            messages: outcome.messages.unwrap_or(0),
        }
    }
}

impl From<TransferOutcome> for ChangeResult {
    fn from(outcome: TransferOutcome) -> ChangeResult {
        ChangeResult {
            json: to_json(&outcome),
            messages: outcome.messages,
        }
    }
}

impl ControlState {
    pub(super) fn change(&self, request: &ChangeRequest) -> Result<ChangeResult, ControlError> {
        let handle = &self.handle;
        let nothing = ChangeOutcome::default;
        let done = |()| nothing().into();
        let messages = |count: u64| {
            ChangeResult::from(ChangeOutcome {
                messages: Some(count),
                ..nothing()
            })
        };
        let warned = |warnings: Vec<String>| {
            ChangeResult::from(ChangeOutcome {
                warnings,
                ..nothing()
            })
        };
        let logged = |warnings: Vec<String>| {
            for reason in &warnings {
                tracing::warn!(reason, "a part of a change has no effect");
            }
            warned(warnings)
        };
        let of_tags = |change: &UserChange| {
            logged(without_effect::of_tags(
                change.tags.as_deref().unwrap_or_default(),
            ))
        };
        let lost = |warning: Option<String>| warned(warning.into_iter().collect());
        match request {
            ChangeRequest::SetVhost(change) => changes::set_vhost(handle, change).map(done),
            ChangeRequest::DeleteVhost { name } => changes::delete_vhost(handle, name).map(lost),
            ChangeRequest::SetVhostLimits { vhost, limits } => {
                let set = |spec: &mut _| rabbitmq::limits::set(spec, limits);
                changes::rewrite_vhost_limits(handle, vhost, set).map(done)
            }
            ChangeRequest::ChangeVhostLimits { vhost, limits } => {
                let change = |spec: &mut _| rabbitmq::limits::change(spec, limits);
                changes::rewrite_vhost_limits(handle, vhost, change).map(done)
            }
            ChangeRequest::SetPolicy {
                vhost,
                operator,
                policy,
            } => policies::set(handle, vhost, policies::layer(*operator), policy).map(warned),
            ChangeRequest::DeletePolicy {
                vhost,
                operator,
                name,
            } => policies::delete(handle, vhost, policies::layer(*operator), name).map(warned),
            ChangeRequest::AddUser(change) => {
                users::add_user(handle, change).map(|()| of_tags(change))
            }
            ChangeRequest::ChangeUser(change) => {
                users::change_user(handle, change).map(|()| of_tags(change))
            }
            ChangeRequest::SetUsers(list) => {
                let tags = list.tags.as_deref().unwrap_or_default();
                users::set_users(handle, list).map(|()| logged(without_effect::of_tags(tags)))
            }
            ChangeRequest::SetUserLimits { user, limits } => {
                users::set_user_limits(handle, user, limits).map(done)
            }
            ChangeRequest::DeleteUser { name } => users::delete_user(handle, name).map(done),
            ChangeRequest::SetPermission(change) => users::set_permission(handle, change).map(done),
            ChangeRequest::DeletePermission { vhost, user } => {
                users::delete_permission(handle, vhost, user).map(done)
            }
            ChangeRequest::SetTopicPermission(change) => {
                users::set_topic_permission(handle, change).map(done)
            }
            ChangeRequest::DeleteTopicPermission {
                vhost,
                user,
                exchange,
            } => {
                let exchange = exchange.as_deref();
                users::delete_topic_permission(handle, vhost, user, exchange).map(done)
            }
            ChangeRequest::DeclareQueue {
                vhost,
                name,
                arguments,
            } => {
                changes::declare_queue(handle, vhost, name, arguments)?;
                Ok(logged(without_effect::of_queue(arguments)))
            }
            ChangeRequest::DeleteQueue {
                vhost,
                name,
                if_unused,
                if_empty,
            } => {
                let condition = DeleteCondition {
                    if_unused: *if_unused,
                    if_empty: *if_empty,
                };
                let had = changes::delete_queue(handle, vhost, name, condition)?;
                Ok(ChangeResult::from(ChangeOutcome {
                    messages: Some(had.lost_with_queue()),
                    ready: Some(had.ready),
                    ..nothing()
                }))
            }
            ChangeRequest::PurgeQueue { vhost, name } => {
                changes::purge_queue(handle, vhost, name).map(messages)
            }
            ChangeRequest::PauseQueue {
                vhost,
                name,
                paused,
            } => {
                let queue = PauseTarget::Queue(name.as_str().into());
                crate::pauses::set(handle, vhost, queue, *paused).map(done)
            }
            ChangeRequest::PauseGroup {
                vhost,
                name,
                paused,
            } => {
                let group = PauseTarget::Group(name.as_str().into());
                crate::pauses::set(handle, vhost, group, *paused).map(done)
            }
            ChangeRequest::Send(message) => Ok(ChangeResult {
                json: to_json(&send::send(handle, message)?),
                messages: 0,
            }),
            ChangeRequest::SendAgain(original) => Ok(ChangeResult {
                json: to_json(&send::send_again(handle, original)?),
                messages: 0,
            }),
            ChangeRequest::MoveMessages { messages, to } => {
                transfer::move_messages(handle, messages, to).map(Into::into)
            }
            ChangeRequest::RetryMessages(messages) => {
                transfer::retry_messages(handle, messages).map(Into::into)
            }
            ChangeRequest::DeleteMessages(messages) => {
                transfer::delete_messages(handle, messages).map(Into::into)
            }
            ChangeRequest::CancelScheduled(wanted) => {
                scheduled::cancel(handle, wanted).map(messages)
            }
            ChangeRequest::Stream(change) => {
                crate::streams::changes::make(handle, change).map(Into::into)
            }
            ChangeRequest::Replay(change) => Ok(ChangeResult {
                json: to_json(&replays::change(handle, change)?),
                messages: 0,
            }),
            ChangeRequest::DeleteMqtt(deletion) => {
                crate::mqtt::delete(handle, deletion).map(Into::into)
            }
            ChangeRequest::DeclareExchange(declaration) => {
                addresses::declare_exchange(handle, declaration)?;
                Ok(logged(without_effect::of_exchange(&declaration.arguments)))
            }
            ChangeRequest::DeclareGroup {
                vhost,
                name,
                retries,
                ordered,
            } => groups::declare(handle, vhost, name, *retries, *ordered).map(done),
            ChangeRequest::DeleteGroup {
                vhost,
                name,
                if_unused,
            } => groups::delete(handle, vhost, name, *if_unused).map(done),
            ChangeRequest::ResetGroup(reset) => {
                let queues = Some(group_offsets::reset(handle, reset)?);
                Ok(ChangeOutcome {
                    queues,
                    ..nothing()
                }
                .into())
            }
            ChangeRequest::SetParameter { name, value } => {
                parameters::set(handle, name, &value.0).map(done)
            }
            ChangeRequest::DeleteParameter { name } => {
                parameters::delete(handle, &self.default_parameters, name).map(done)
            }
            ChangeRequest::SetDrain(state) => crate::drain::set(handle, state.as_ref()).map(done),
            ChangeRequest::ReleaseHold => crate::hold::release(handle).map(lost),
            ChangeRequest::Bridge(change) => {
                let warnings = crate::bridges::change(handle, change)?;
                self.migration_bell.ring_for(change);
                Ok(warned(warnings))
            }
            ChangeRequest::CommitTransaction { xid } => {
                transactions::decide(handle, xid, TransactionDecision::Commit).map(done)
            }
            ChangeRequest::RollBackTransaction { xid } => {
                transactions::decide(handle, xid, TransactionDecision::Abort).map(done)
            }
            ChangeRequest::FreeTable { table, user } => Ok(ChangeResult {
                json: to_json(&crate::tables::free(self, table, user)?),
                messages: 0,
            }),
            ChangeRequest::AcknowledgeDamage => Ok(ChangeResult {
                json: to_json(&crate::damage::acknowledge(self)?),
                messages: 0,
            }),
            ChangeRequest::SetAlarmLimit { resource, bytes } => {
                let change = AlarmChange::Limit(*resource, *bytes);
                Ok(done(runtime::change_alarm(handle, change)?))
            }
            ChangeRequest::ForceAlarm {
                resource,
                is_raised,
            } => {
                let change = AlarmChange::Force(*resource, *is_raised);
                Ok(done(runtime::change_alarm(handle, change)?))
            }
            ChangeRequest::SuspendListeners => Ok(done(runtime::suspend_listeners(handle)?)),
            ChangeRequest::ApplyPlugins => crate::plugins::apply(self).map(done),
            ChangeRequest::ResumeListeners => runtime::resume_listeners(handle).map(done),
            ChangeRequest::CloseClients { reason } => {
                Ok(done(runtime::close_clients(handle, reason.clone())?))
            }
            ChangeRequest::SetLogLevel { level } => {
                if !LEVELS.contains(&&**level) {
                    let text = format!("the log has no level \"{level}\"");
                    return Err(ControlError::Invalid(text));
                }
                self.log.set_level(level);
                Ok(done(()))
            }
            ChangeRequest::SetChannelMax { channels } => {
                Ok(done(runtime::set_channel_max(handle, *channels)?))
            }
            ChangeRequest::Trace { vhost, is_on } => {
                changes::trace(handle, vhost, *is_on).map(done)
            }
            ChangeRequest::DeleteExchange {
                vhost,
                name,
                if_unused,
                discard_delayed,
            } => {
                let delayed = match discard_delayed {
                    true => DelayedMessageFate::Discard,
                    false => DelayedMessageFate::Keep,
                };
                let condition = UnusedCondition::from_flag(*if_unused);
                addresses::delete_exchange(handle, vhost, name, condition, delayed).map(messages)
            }
            ChangeRequest::Bind(binding) => {
                bindings::bind(handle, binding)?;
                Ok(logged(without_effect::of_binding(&binding.arguments)))
            }
            ChangeRequest::Unbind(binding) => bindings::unbind(handle, binding).map(done),
            ChangeRequest::DeclareTopic(declaration) => {
                let hidden_messages = Some(addresses::declare_topic(handle, declaration)?);
                Ok(ChangeOutcome {
                    hidden_messages,
                    ..nothing()
                }
                .into())
            }
            ChangeRequest::DeleteTopic {
                vhost,
                name,
                if_unused,
            } => {
                let condition = UnusedCondition::from_flag(*if_unused);
                addresses::delete_topic(handle, vhost, name, condition).map(lost)
            }
            ChangeRequest::CloseConnection { id, reason } => {
                changes::close_connection(handle, id, reason).map(done)
            }
        }
    }
}
