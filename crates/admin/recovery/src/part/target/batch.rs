//! Stores a batch of messages, as far as the target has room.

use std::sync::Arc;

use api::restore::{
    BYTES_MAX, MESSAGES_MAX, MessageDetail, RestoredMessage, RestoredRecord, StoredBatch,
};
use broker::command_batch::{
    Command, CommandBatch, Destination, IfDeleted, PublishCommand, PublishExtras, RetainChange,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{AddressId, MessageRef, Millis, NamespaceId, SessionId, Token};
use broker::node::Node;
use broker::offsets::OffsetOwner;
use broker::record::Record;
use broker::refusal::Refusal;
use broker::retained::{RetainedCommand, RetainedKeys, RetainedSet};
use broker::topology::{BindingTargetName, Hold, QueueType};

use super::progress::{self, RestoreProgress};
use super::transfer::{LiveTarget, Transfer};
use super::{LoopTurn, RecordOrigin, RecordUpload, TargetError, WORDS, decode, foreign, invalid};

/// A record grows by at most this much when it gets the id of its new virtual host.
const NAMESPACE_BYTES_MAX: u64 = 10;

pub(super) struct BatchMessage {
    position: u64,
    /// It can be decoded, and is not packed.
    bytes: Vec<u8>,
    detail: MessageDetail,
    /// The older retained message that its topic has.
    replaces: Option<MessageRef>,
}

pub(super) fn decode_all(
    messages: &[RestoredMessage],
    upload: &RecordUpload,
    origin: RecordOrigin,
) -> Result<Vec<BatchMessage>, TargetError> {
    let inline = messages.iter().map(|message| match &message.record {
        RestoredRecord::Inline(base64) => base64.len() / 4 * 3,
        RestoredRecord::Uploaded { .. } => 0,
    });
    if messages.len() > MESSAGES_MAX || inline.sum::<usize>() > 2 * BYTES_MAX {
        return Err(invalid("a batch is too large"));
    }
    let is_in_order = messages.is_sorted_by(|one, next| one.position < next.position)
        && (messages.iter()).all(|it| it.position < u64::MAX);
    if !is_in_order {
        return Err(invalid("the positions are not in order"));
    }
    let decode_one = |message: &RestoredMessage| {
        let bytes = match &message.record {
            RestoredRecord::Inline(base64) => decode(base64)?,
            RestoredRecord::Uploaded { id, bytes } => upload.take(*id, *bytes)?,
        };
        let bytes = match origin {
            RecordOrigin::Backup => bytes,
            RecordOrigin::OtherBroker => foreign::checked_record(&bytes, &message.detail)?,
        };
        if Record::decode(&bytes).map_err(invalid)?.envelope.is_packed {
            return Err(invalid("a record is packed"));
        }
        Ok(BatchMessage {
            position: message.position,
            bytes,
            detail: message.detail.clone(),
            replaces: None,
        })
    };
    messages.iter().map(decode_one).collect()
}

pub(super) fn store(
    transfer: &Transfer<'_>,
    mut messages: Vec<BatchMessage>,
    follows_damage: bool,
    moved: u64,
) -> Result<StoredBatch, TargetError> {
    transfer.check_begun()?;
    if !messages.iter().all(|it| it.fits(&transfer.target)) {
        return Err(invalid("a message does not fit its target"));
    }
    if let LiveTarget::Queue(queue) = &transfer.target {
        // This counts as a use, so that the queue does not expire while the restore waits.
        let (token, queue) = (Token(0), queue.id);
        transfer.session.run(Command::Status { token, queue })?;
    }
    let progress = transfer.progress()?;
    if let LiveTarget::Retained(address) = transfer.target {
        for message in &mut messages {
            message.replaces = message.older_retained(transfer, address)?;
        }
    } else if progress.bookmark.moved() != moved {
        let overtaken = Some(progress.bookmark.moved());
        return Ok(StoredBatch {
            overtaken,
            ..StoredBatch::default()
        });
    }
    let handled = messages.partition_point(|it| it.position < progress.handled());
    messages.drain(..handled);
    if let Some(first) = messages.first() {
        transfer.place(first.position)?;
    }
    let commit = CommitBatch {
        session: transfer.session.id(),
        namespace: transfer.namespace,
        target: transfer.target.clone(),
        expires_messages: transfer.expires_messages(),
        // The source may hold a little more than its limit. In its own copy, retention only removes what was due there.
        limited: (transfer.offset_owner())
            .filter(|_| !(transfer.is_closed() && progress.is_only_source())),
        // A retained message cannot be doubled.
        is_progress: !follows_damage && !matches!(transfer.target, LiveTarget::Retained(_)),
        progress,
        messages,
    };
    let batch = match &transfer.target {
        LiveTarget::Queue(queue) if queue.spec.effective_options().deduplication.is_some() => {
            let name = BindingTargetName::Queue(Arc::clone(&queue.spec.name));
            let intake = progress::of_intake(queue.id);
            transfer.change(progress::set(&intake, Some(name)))?;
            let batch = commit.run(transfer);
            transfer.change(progress::delete(&intake))?;
            batch
        }
        _ => commit.run(transfer),
    }?;
    let present = handled as u64;
    Ok(StoredBatch { present, ..batch })
}

impl BatchMessage {
    fn record(&self) -> Record<'_> {
        Record::decode(&self.bytes).expect("checked when it arrived")
    }

    fn fits(&self, target: &LiveTarget) -> bool {
        matches!(
            (&self.detail, target),
            (MessageDetail::Queued, LiveTarget::Queue(_))
                | (MessageDetail::Tagged(_), LiveTarget::Partition(_))
                | (MessageDetail::Retained(_), LiveTarget::Retained(_))
                | (MessageDetail::Delayed { .. }, LiveTarget::Delayed)
        )
    }

    fn older_retained(
        &self,
        transfer: &Transfer<'_>,
        address: AddressId,
    ) -> Result<Option<MessageRef>, TargetError> {
        let own = self.record().envelope;
        let read = RetainedCommand::Read {
            token: Token(0),
            set: RetainedSet::Address(address),
            keys: RetainedKeys::One(own.key.into()),
            after: None,
            messages_max: 1,
        };
        transfer
            .session
            .submit(vec![Command::Retained(Box::new(read))])?;
        let answer = transfer.session.next_event()?;
        let Event::Done { result, .. } = answer.event else {
            unreachable!("{:?} answers no read", answer.event);
        };
        let (CommandAnswer::Retained(page), [held]) = (result?, &answer.records[..]) else {
            return Ok(None);
        };
        let is_newer = Record::decode(held).is_ok_and(|it| it.envelope.received >= own.received);
        Ok((!is_newer).then(|| page.messages[0].message))
    }

    fn publish(&self, commit: &CommitBatch, commands: &mut CommandBatch) {
        let Record {
            mut envelope,
            native,
        } = self.record();
        // A replay of the backup means nothing here.
        (envelope.namespace, envelope.replay) = (commit.namespace, None);
        let (mut destination, mut hold, mut tag_hash) = (None, None, 0);
        match (&commit.target, &self.detail) {
            (LiveTarget::Queue(queue), _) => destination = Some(Destination::Queue(queue.id)),
            (LiveTarget::Partition(partition), MessageDetail::Tagged(hash)) => {
                (destination, tag_hash) = (Some(Destination::Partition(*partition)), *hash);
            }
            (_, &MessageDetail::Delayed { due_ms, is_held }) => {
                let ms = due_ms.saturating_sub(envelope.received.0);
                if is_held && envelope.schedule.is_none() && ms > 0 {
                    // The hold adds its time to the expiry again.
                    envelope.expires = envelope.expires.map(|at| Millis(at.0.saturating_sub(ms)));
                    let address = envelope.address.into();
                    hold = Some(Hold {
                        address,
                        ms,
                        queues: envelope.due_queues.map(Into::into),
                    });
                } else {
                    destination = Some(Destination::Timer(Millis(due_ms)));
                }
            }
            _ => {}
        }
        let publish = PublishCommand {
            token: None,
            envelope: &envelope,
            destinations: destination.as_slice(),
            tag_hash,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        if let MessageDetail::Retained(user) = &self.detail {
            let extras = PublishExtras {
                retain: Some(RetainChange::Keep),
                user: user.as_str().into(),
                ..PublishExtras::default()
            };
            commands.publish_with_extras(commit.session, publish, &[], extras, &[native]);
        } else {
            commands.publish_and_hold(commit.session, publish, hold.as_slice(), &[native]);
        }
    }
}

/// Stores as many messages as the target has room for, and the progress, in one transaction.
struct CommitBatch {
    session: SessionId,
    namespace: NamespaceId,
    target: LiveTarget,
    expires_messages: bool,
    /// The stream or partition whose retention must not remove a message for these.
    limited: Option<OffsetOwner>,
    is_progress: bool,
    progress: RestoreProgress,
    messages: Vec<BatchMessage>,
}

/// What a target takes before it drops or refuses a message.
struct QueueRoom {
    messages: u64,
    body_bytes: u64,
    record_bytes: u64,
}

impl CommitBatch {
    fn run(self, transfer: &Transfer<'_>) -> Result<StoredBatch, TargetError> {
        let batch = transfer.session.look(|turn| self.commit(turn))??;
        match transfer.session.next_answer()?.1 {
            Ok(_) => Ok(batch),
            Err(refusal @ Refusal::DiskFull) => Err(TargetError::Unavailable(refusal.text(&WORDS))),
            Err(refusal) => Ok(StoredBatch {
                full: Some(refusal.text(&WORDS)),
                ..StoredBatch::default()
            }),
        }
    }

    fn room(&self, node: &Node) -> QueueRoom {
        let before_trim = self.limited.and_then(|it| node.bytes_before_trim(it));
        let mut room = QueueRoom {
            messages: u64::MAX,
            body_bytes: u64::MAX,
            record_bytes: before_trim.unwrap_or(u64::MAX),
        };
        if let LiveTarget::Queue(queue) = &self.target
            && queue.spec.queue_type != QueueType::Stream
        {
            let held = (node.log_state().queue(queue.id)).map_or(0, |it| it.message_count());
            let options = queue.spec.effective_options();
            if let Some(max) = options
                .messages_max
                .into_iter()
                .chain(options.pending_max)
                .min()
            {
                room.messages = max.saturating_sub(held);
            }
            if let Some(max) = options.body_bytes_max {
                let sizes = node.queue_sizes(queue.id);
                room.body_bytes = max.saturating_sub(sizes.map_or(0, |it| it.body_bytes));
            }
        }
        room
    }

    /// Ends before the first message that does not fit.
    fn commit(self, turn: LoopTurn<'_>) -> Result<StoredBatch, TargetError> {
        let LoopTurn {
            node,
            now,
            commands,
            alarm,
        } = turn;
        if let Some(resource) = alarm {
            return Err(TargetError::Unavailable(format!(
                "the {resource} alarm blocks publishers"
            )));
        }
        let (mut batch, mut room, mut handled) = (StoredBatch::default(), self.room(node), None);
        let retained = match self.target {
            LiveTarget::Retained(address) => Some(node.retained(RetainedSet::Address(address))),
            LiveTarget::Queue(_) | LiveTarget::Partition(_) | LiveTarget::Delayed => None,
        };
        let is_full = node.topology().is_full(self.namespace);
        commands.begin(self.session);
        for message in &self.messages {
            let record = message.record();
            let body_bytes = record.body().len() as u64;
            let record_bytes = message.bytes.len() as u64 + NAMESPACE_BYTES_MAX;
            if retained.as_ref().is_some_and(|index| {
                let key = RetainedKeys::One(record.envelope.key.into());
                index.matching(&key, None).any(|(_, held)| {
                    Some(held.message) != message.replaces
                        && !held.has_expired(now, node.topology().hold())
                })
            }) {
                batch.replaced += 1;
            } else if self.expires_messages && record.envelope.expires.is_some_and(|at| at <= now) {
                batch.expired += 1;
            } else if is_full {
                batch.full = Some("the virtual host has reached its limit of stored bytes".into());
                break;
            } else if room.messages == 0 || room.body_bytes < body_bytes {
                batch.full = Some("the queue has reached its length limit".into());
                break;
            } else if room.record_bytes < record_bytes {
                batch.full =
                    Some("it has reached its size limit, and would lose messages for these".into());
                break;
            } else {
                room.record_bytes -= record_bytes;
                room.messages -= 1;
                room.body_bytes -= body_bytes;
                batch.restored += 1;
                message.publish(&self, commands);
            }
            handled = self.is_progress.then_some(message.position + 1);
        }
        commands.push(
            self.session,
            self.progress.advanced(handled, batch.restored),
        );
        commands.commit(self.session, Token(0));
        Ok(batch)
    }
}
