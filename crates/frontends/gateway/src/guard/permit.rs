//! The rights that each command needs.

use broker::command_batch::{Command, LeaseCommand};
use broker::event::FoundMessage;
use broker::id::{AddressId, ConsumerGroupId, MessageRef, Millis, NamespaceId, PartitionId, Token};
use broker::offsets::OffsetOwner;
use broker::shard_state::RecallMark;
use broker::streams::StreamCommand;
use declarations::activemq::names::MANAGEMENT;
use declarations::activemq::object::JmsObject;
use declarations::forbidden::{Forbidden, ForbiddenObject};
use declarations::resource::Resource;
use declarations::rocketmq::acl_decision::operations_of;
use remoting::RequestCode;

use super::{PermittedCommand, Rights};
use crate::access::Action;
use crate::frontend::Context;

impl Rights {
    /// Checks the rights for the objects that a command names.
    pub fn permit(
        &self,
        command: Command,
        cx: &Context<'_>,
    ) -> Result<PermittedCommand, Forbidden> {
        self.check_command(&command, cx)?;
        Ok(PermittedCommand(match command {
            Command::Change { .. } | Command::ChangeAll { .. } => {
                command.created_by(self.creator(cx))
            }
            other => other,
        }))
    }

    /// The command that recalls the delayed messages of a topic with this unique key and time. It has only a hash of
    /// the topic, so it is made here.
    pub fn permit_recall(
        &self,
        token: Token,
        (topic, unique, due): (&str, &str, Millis),
        cx: &Context<'_>,
    ) -> Result<PermittedCommand, Forbidden> {
        self.check(Action::Write, Resource::Address(topic), cx)?;
        let mark = RecallMark::of(due, cx.names.namespace(), topic, unique);
        let user = self
            .user()
            .map(|user| user.id().clone())
            .unwrap_or_default();
        Ok(PermittedCommand(Command::Recall { token, mark, user }))
    }

    /// Checks that a RocketMQ user may read a message that it has named by its number. All messages of the server
    /// have numbers in one sequence, so a client can guess those of other virtual hosts and protocols.
    ///
    /// `places` are its positions, if they are known. Its record counts if it can be read now.
    pub fn check_message(
        &self,
        message: MessageRef,
        places: &[FoundMessage],
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        let may_read = |namespace, topic: &str| {
            let operations = operations_of(Some(RequestCode::ViewMessageById), Action::Read);
            // Nobody can bind to the exchange without a name.
            namespace == cx.names.namespace()
                && !topic.is_empty()
                && self.acl_permits(operations, Action::Read, Resource::Address(topic), cx)
        };
        let envelope = cx.record(message).map(|record| record.envelope);
        // Bindings may have routed it to other topics than that of its sender.
        let topics = places.iter().map(|found| found.partition.address);
        let mut topics = topics.filter_map(|topic| cx.topology.address_by_id(topic));
        if envelope.is_some_and(|sent| may_read(sent.namespace, sent.address))
            || topics.any(|topic| may_read(topic.spec.namespace, &topic.spec.name))
        {
            return Ok(());
        }
        Err(self.forbidden(Action::Read, ForbiddenObject::Message))
    }

    fn check_command(&self, command: &Command, cx: &Context<'_>) -> Result<(), Forbidden> {
        match command {
            Command::Change {
                namespace, change, ..
            } => {
                self.check_namespace(*namespace, cx)?;
                self.check_change(change, cx)
            }
            Command::ChangeAll {
                namespace, changes, ..
            } => {
                self.check_namespace(*namespace, cx)?;
                changes.iter().try_for_each(|it| self.check_change(it, cx))
            }
            Command::DeleteQueue {
                namespace, name, ..
            } => {
                self.check_namespace(*namespace, cx)?;
                self.check_queue_by_name(Action::Configure, name, cx)
            }
            Command::Purge { queue, .. }
            | Command::Attach { queue, .. }
            | Command::Get { queue, .. }
            | Command::Settle { queue, .. } => self.check_queue_by_id(Action::Read, *queue, cx),
            Command::Status { queue, .. }
            | Command::Measure { queue, .. }
            | Command::AwaitDemand { queue, .. }
            | Command::ReadQueueBookmarks { queue, .. } => self.check_any_of_queue(*queue, cx),
            Command::SetQueueBookmarks {
                change, accepted, ..
            } => match accepted.is_empty() {
                true => self.check_any_of_queue(change.queue, cx),
                false => self.check_queue_by_id(Action::Read, change.queue, cx),
            },
            Command::Retained(command) => self.check_retained(command, cx),
            Command::Stream(command) => match **command {
                StreamCommand::Subscribe { stream, .. }
                | StreamCommand::Bounds { stream, .. }
                | StreamCommand::OffsetAt { stream, .. } => {
                    self.check_queue_by_id(Action::Read, stream, cx)
                }
                StreamCommand::DeclarePublisher { stream, .. } => {
                    self.check_queue_by_id(Action::Write, stream, cx)
                }
                // It concerns only its own session.
                StreamCommand::DeletePublisher { .. } => Ok(()),
                // It has a proof of its own.
                StreamCommand::Append(_) => self.refuse_command(),
            },

            Command::Read { read, .. } => {
                self.check_topic(Action::Read, read.partition.address, cx)
            }
            Command::Bounds { partition, .. } | Command::OffsetAt { partition, .. } => {
                self.check_topic(Action::Read, partition.address, cx)
            }
            Command::StartPartition { partition, .. }
            | Command::SkipOffsets {
                owner: OffsetOwner::Partition(partition),
                ..
            } => self.check_topic(Action::Configure, partition.address, cx),
            Command::SkipOffsets {
                owner: OffsetOwner::Stream(stream),
                ..
            } => self.check_queue_by_id(Action::Configure, *stream, cx),
            Command::Search { search, .. } => self.check_topic(Action::Read, search.address, cx),
            Command::Cursor {
                group, partition, ..
            }
            | Command::SetCursor {
                group, partition, ..
            } => self.check_cursor(*group, *partition, cx),
            Command::Lease(command) => self.check_lease(command, cx),

            Command::Branch(command) => self.check_branch(command),
            Command::ScanDelayed { selection, .. } if selection.only_jobs && self.is_jms() => {
                // The broker asks the job guard about each job, for this user.
                if selection.user.is_none() || selection.user != self.job_user(cx.topology) {
                    self.refuse_command()?;
                }
                let management = JmsObject::Topic(MANAGEMENT);
                match selection.namespace {
                    Some(namespace) => self.check_namespace(namespace, cx)?,
                    None => self.refuse_command()?,
                }
                self.check_jms(Action::Write, &management, cx)?;
                self.check_jms(Action::Configure, &management, cx)
            }

            // They name no object.
            Command::Barrier { .. }
            | Command::Detach { .. }
            | Command::Credit { .. }
            | Command::Fetch { .. }
            | Command::Drain { .. }
            | Command::WatchActive { .. }
            | Command::CountDrop(_)
            | Command::Redelivered { .. }
            | Command::Figures { .. }
            | Command::Pause
            | Command::Resume
            | Command::End { .. } => Ok(()),
            // They have proofs of their own, or are only for operators and exceptions.
            Command::Publish { .. }
            | Command::DeclareSeries { .. }
            | Command::PublishTooLarge { .. }
            | Command::Unrouted(_)
            | Command::Dropped(_)
            | Command::Dismiss
            | Command::DismissAll
            | Command::Begin
            | Command::BeginTooLarge
            | Command::QueueHistory { .. }
            | Command::Commit { .. }
            | Command::Recall { .. }
            | Command::Find { .. }
            | Command::Locate { .. }
            | Command::ListCursors { .. }
            | Command::ListDelayed { .. }
            | Command::ListIdentities { .. }
            | Command::ScanDelayed { .. }
            | Command::WatchRemovals { .. }
            | Command::WatchJobs { .. }
            | Command::GuardJobs(_)
            | Command::Worker(_)
            | Command::Bookmark(_)
            | Command::ReadBookmark { .. } => self.refuse_command(),
        }
    }

    fn check_lease(&self, command: &LeaseCommand, cx: &Context<'_>) -> Result<(), Forbidden> {
        let (group, partition) =
            match command {
                LeaseCommand::ForgetIdle { .. } => return self.refuse_command(),
                LeaseCommand::Take { take, .. } => (take.source.group, take.source.first),
                LeaseCommand::Acknowledge { receipt, .. }
                | LeaseCommand::Extend { receipt, .. } => (receipt.group, receipt.partition),
                LeaseCommand::Subscribe { change, .. } => {
                    (change.group, PartitionId::first_named(change.address))
                }
                LeaseCommand::Progress {
                    group, partition, ..
                } => (*group, *partition),
                LeaseCommand::CountWaiting { source, .. }
                | LeaseCommand::CancelTake { source, .. } => (source.group, source.first),
            };
        self.check_cursor(group, partition, cx)
    }

    fn check_cursor(
        &self,
        group: ConsumerGroupId,
        partition: PartitionId,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        if let Some(group) = cx.topology.group_by_id(group) {
            self.check_namespace(group.spec.namespace, cx)?;
            self.check(Action::Read, Resource::Group(&group.spec.name), cx)?;
        }
        self.check_topic(Action::Read, partition.address, cx)
    }

    /// A topic that is gone needs no right: ids are never used again.
    fn check_topic(
        &self,
        action: Action,
        topic: AddressId,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        let Some(topic) = cx.topology.address_by_id(topic) else {
            return Ok(());
        };
        self.check_namespace(topic.spec.namespace, cx)?;
        self.check(action, Resource::Address(&topic.spec.name), cx)
    }

    pub(super) fn check_namespace(
        &self,
        namespace: NamespaceId,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        match namespace == cx.names.namespace() {
            true => Ok(()),
            false => self.refuse_command(),
        }
    }

    pub(super) fn refuse_command(&self) -> Result<(), Forbidden> {
        Err(self.forbidden(Action::Configure, ForbiddenObject::Server))
    }
}
