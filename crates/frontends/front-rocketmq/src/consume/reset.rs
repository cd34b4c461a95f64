//! Moves the offsets of a group while its members consume (222, and 220 to the members).
//!
//! The offsets are moved at once. Until members restart their consumption, they still hold older
//! messages and report older offsets: see [`OffsetResets`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::{Command, OffsetBoundary};
use broker::event::{CommandAnswer, PartitionBounds};
use broker::id::{ConsumerGroupId, Millis, PartitionId, Position};
use broker::refusal::Refusal;
use broker::shared_table::TableUsage;
use broker::user_shares::UserShares;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use gateway::guard::Rights;
use gateway::operated::MovedOffsets;
use remoting::body::{ConsumeType, MessageQueue, ResetOffsetBody, ResetOffsetBodyForC, to_vec};
use remoting::header::Header;
use remoting::header::offset::{ResetClientOffset, ResetOffset};
use remoting::{Language, RequestCode, ResponseCode};

use crate::clients::once_each;
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::{RequestError, find};
use crate::coordinator::pending::RequestContinuation;
use crate::coordinator::{RocketmqCoordinator, token_map};

/// A push consumer restarts within ten seconds of request 220, and gets its queues back with the
/// next rebalance.
const RESTART_MS: u64 = 40_000;

/// A user's share of the queues whose consumers must restart. Operators have one together.
const MOVED_MAX: usize = 100_000;

/// Queues whose consumers have not yet adopted the moved offset.
#[derive(Debug, Default)]
pub struct OffsetResets {
    queues: BTreeMap<(ConsumerGroupId, PartitionId), (MovedOffset, Arc<str>)>,
    shares: UserShares,
}

#[derive(Clone, Copy, Debug)]
struct MovedOffset {
    offset: Position,
    /// From this time, a pull from another offset is redirected to the new one.
    redirect_at: SteadyTime,
}

impl OffsetResets {
    fn insert(&mut self, key: (ConsumerGroupId, PartitionId), moved: MovedOffset, user: &Arc<str>) {
        self.remove(key);
        self.shares.take(user, 1);
        self.queues.insert(key, (moved, Arc::clone(user)));
    }

    fn remove(&mut self, key: (ConsumerGroupId, PartitionId)) {
        if let Some((_, user)) = self.queues.remove(&key) {
            self.shares.release(&user, 1);
        }
    }

    fn retain(&mut self, keep: impl Fn(ConsumerGroupId, &str) -> bool) {
        self.queues.retain(|(group, _), (_, user)| {
            let is_kept = keep(*group, user);
            if !is_kept {
                self.shares.release(user, 1);
            }
            is_kept
        });
    }

    pub fn usage(&self) -> TableUsage {
        self.shares.usage(MOVED_MAX)
    }

    pub fn forget_user(&mut self, user: &str) {
        self.retain(|_, by| by != user);
    }

    /// Whether to store an offset that a consumer reports. Offsets from before the reset are
    /// ignored.
    pub fn accept(&mut self, group: ConsumerGroupId, queue: PartitionId, offset: Position) -> bool {
        match self.queues.get(&(group, queue)) {
            Some((moved, _)) if moved.offset == offset => {
                self.remove((group, queue));
                true
            }
            Some(_) => false,
            None => true,
        }
    }

    /// The new offset for a consumer that still pulls from the old one.
    pub fn redirect(
        &mut self,
        group: ConsumerGroupId,
        queue: PartitionId,
        offset: Position,
        now: SteadyTime,
    ) -> Option<Position> {
        let (moved, _) = *self.queues.get(&(group, queue))?;
        if moved.offset != offset && now < moved.redirect_at {
            return None;
        }
        self.remove((group, queue));
        (moved.offset != offset).then_some(moved.offset)
    }
}

/// A request 222 in progress.
#[derive(Debug)]
pub struct OffsetReset {
    group: ConsumerGroupId,
    group_name: Box<str>,
    topic: Box<str>,
    /// The timestamp in the tool's request, which is passed on to members.
    timestamp: i64,
    target: ResetTarget,
    /// Without force, offsets only move backwards.
    is_force: bool,
    rows: Vec<ResetRow>,
    /// The number of unanswered queries to the broker.
    unanswered: usize,
}

#[derive(Clone, Copy, Debug)]
enum ResetTarget {
    End,
    Time(Millis),
    Offset(Position),
}

#[derive(Debug)]
struct ResetRow {
    queue: PartitionId,
    bounds: PartitionBounds,
    at_time: Position,
    cursor: Option<Position>,
}

impl OffsetReset {
    /// Records an answer: even parts are queue bounds, odd parts group cursors. Returns whether it
    /// was the last.
    pub fn is_complete_with(
        &mut self,
        part: usize,
        result: &Result<CommandAnswer, Refusal>,
    ) -> bool {
        if let Some(row) = self.rows.get_mut(part / 2) {
            match result {
                Ok(CommandAnswer::Bounds(bounds)) => row.bounds = *bounds,
                Ok(CommandAnswer::Offset(offset)) if part.is_multiple_of(2) => {
                    row.at_time = offset.unwrap_or_default();
                }
                Ok(CommandAnswer::Offset(cursor)) => row.cursor = *cursor,
                // The queue was deleted meanwhile and has no offset to move.
                Ok(_) | Err(_) => {}
            }
        }
        self.unanswered = self.unanswered.saturating_sub(1);
        self.unanswered == 0
    }

    /// The new offset for each queue.
    fn targets(&self) -> Result<BTreeMap<PartitionId, Position>, RocketmqError> {
        let target = |row: &ResetRow| {
            let target = match self.target {
                ResetTarget::End => row.bounds.next,
                ResetTarget::Time(_) => row.at_time,
                ResetTarget::Offset(offset) => {
                    let PartitionBounds { first, next, .. } = row.bounds;
                    if !(first..=next.next()).contains(&offset) {
                        let (offset, first, next) = (offset.0, first.0, next.0);
                        let remark = format!(
                            "Target offset {offset} not in consume queue range [{first}-{next}]"
                        );
                        return Err(RocketmqError::new(ResponseCode::SystemError, remark));
                    }
                    return Ok((row.queue, offset));
                }
            };
            match row.cursor {
                Some(cursor) if !self.is_force => Ok((row.queue, target.min(cursor))),
                Some(_) | None => Ok((row.queue, target)),
            }
        };
        self.rows.iter().map(target).collect()
    }
}

/// Moved offsets that are being stored.
#[derive(Debug)]
pub struct StoredReset {
    moved: MovedOffsets,
    timestamp: i64,
    is_force: bool,
}

/// Request 222: reset the offsets of a group.
pub fn reset_offsets(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ResetOffset::parse(&request.command.ext)?;
    let responder = request.responder;
    let name: &str = &header.group;
    scope.authorize(Action::Read, Resource::Group(name))?;
    scope.authorize(Action::Read, Resource::Address(&header.topic))?;
    let TopicLookup::Topic(address, partitions) = scope.topic(&header.topic) else {
        let remark = format!("Topic {} does not exist", header.topic);
        return Err(RocketmqError::new(ResponseCode::TopicNotExist, remark).into());
    };
    let group = find(scope.cx.names, name, false)?;
    let numbers = match header.queue_id {
        Some(number) if number >= 0 => {
            let number = number as u32;
            number..number.saturating_add(1).min(partitions.read)
        }
        Some(_) | None => 0..partitions.read,
    };
    if numbers.is_empty() {
        return Err(RocketmqError::new(ResponseCode::SystemError, "No queues to reset.").into());
    }
    let offset = header.offset.and_then(|offset| u64::try_from(offset).ok());
    let goal = match (offset, u64::try_from(header.timestamp)) {
        (Some(offset), _) => ResetTarget::Offset(Position(offset)),
        (None, Ok(time)) => ResetTarget::Time(Millis(time)),
        (None, Err(_)) => ResetTarget::End,
    };
    let rows: Vec<ResetRow> = numbers
        .map(|number| ResetRow {
            queue: PartitionId::new(address.id, scope.caller.broker_group, number),
            bounds: PartitionBounds::default(),
            at_time: Position(0),
            cursor: None,
        })
        .collect();
    let reset = OffsetReset {
        group: group.id,
        group_name: name.into(),
        topic: (&*header.topic).into(),
        timestamp: header.timestamp,
        target: goal,
        is_force: header.is_force,
        unanswered: rows.len() * 2,
        rows,
    };
    find_offsets(responder, reset, scope)?;
    Ok(())
}

/// Queries the bounds of each queue, and the group's offsets.
fn find_offsets(
    responder: Responder,
    reset: OffsetReset,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let queues: Vec<PartitionId> = reset.rows.iter().map(|row| row.queue).collect();
    let (group, goal) = (reset.group, reset.target);
    let continuation = RequestContinuation::Reset(Box::new(reset));
    let questions = move |token, (at, partition)| {
        let part = token_map::with_part(token, at * 2);
        let target = match goal {
            ResetTarget::Time(time) => Command::OffsetAt {
                token: part,
                partition,
                time,
                boundary: OffsetBoundary::Lower,
            },
            ResetTarget::End | ResetTarget::Offset(_) => Command::Bounds {
                token: part,
                partition,
            },
        };
        let token = token_map::with_part(token, at * 2 + 1);
        [
            target,
            Command::Cursor {
                token,
                group,
                partition,
            },
        ]
    };
    let commands = |token| {
        queues
            .into_iter()
            .enumerate()
            .flat_map(move |it| questions(token, it))
    };
    scope.ask_broker_all(responder, continuation, commands)
}

/// Moves the offsets once all bounds are known.
pub fn move_offsets(
    responder: Responder,
    reset: OffsetReset,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let moved = MovedOffsets {
        namespace: scope.cx.names.namespace(),
        offsets: reset.targets()?,
        group: reset.group_name,
        topic: reset.topic,
    };
    let set_cursor = |(partition, offset): (&PartitionId, &Position)| {
        let command = Command::SetCursor {
            group: reset.group,
            partition: *partition,
            offset: *offset,
        };
        scope.caller.rights().permit(command, scope.cx)
    };
    let cursors = moved
        .offsets
        .iter()
        .map(set_cursor)
        .collect::<Result<Vec<_>, _>>()?;
    let user = scope.shared.connections.user(scope.caller.session);
    scope
        .shared
        .expect_offsets(reset.group, &moved, &user, scope.cx.steady_now())?;
    for command in cursors {
        scope.cx.commands.push(responder.session, command);
    }
    let stored = StoredReset {
        moved,
        timestamp: reset.timestamp,
        is_force: reset.is_force,
    };
    let continuation = RequestContinuation::Moved(Box::new(stored));
    let command = |token| Command::Barrier { token };
    scope.ask_broker(responder, continuation, command)?;
    Ok(())
}

/// The offsets are stored: notify the members and answer the tool.
pub fn offsets_moved(
    responder: Responder,
    stored: &StoredReset,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let StoredReset {
        moved,
        timestamp,
        is_force,
    } = stored;
    let header = ResetClientOffset {
        topic: (&*moved.topic).into(),
        group: (&*moved.group).into(),
        timestamp: *timestamp,
        is_force: *is_force,
    };
    let table = scope.shared.send_offsets(moved, &header, scope.cx);
    responder.body(&table, scope.cx);
}

impl RocketmqCoordinator {
    /// Ignores offsets that members of the group report from before the reset.
    pub fn expect_offsets(
        &mut self,
        group: ConsumerGroupId,
        moved: &MovedOffsets,
        user: &Arc<str>,
        now: SteadyTime,
    ) -> Result<(), RocketmqError> {
        if !self
            .resets
            .shares
            .has_room(user, moved.offsets.len(), MOVED_MAX)
        {
            return Err(RocketmqError::busy("queues with a pending offset reset"));
        }
        let Some(members) = self
            .clients
            .consumer_group(&self.vhosts.key(moved.namespace, &moved.group))
        else {
            // A new member asks for its start offset.
            return Ok(());
        };
        let redirect_at = match members.consume_type {
            // A pull consumer is redirected at its next pull.
            Some(ConsumeType::Actively) => now,
            Some(ConsumeType::Passively | ConsumeType::Pop) | None => now.plus(RESTART_MS),
        };
        for (partition, offset) in &moved.offsets {
            let expected = MovedOffset {
                offset: *offset,
                redirect_at,
            };
            self.resets.insert((group, *partition), expected, user);
        }
        Ok(())
    }

    /// Lets all members read on from the offsets. Returns the body for the tool that has asked.
    pub fn send_offsets(
        &mut self,
        moved: &MovedOffsets,
        header: &ResetClientOffset<'_>,
        cx: &mut Context<'_>,
    ) -> Vec<u8> {
        let row = |(queue, offset): (&PartitionId, &Position)| {
            let queue = MessageQueue {
                broker_name: self.settings.broker_name(queue.broker_group()).to_owned(),
                queue_id: topic::queue_id(queue.number),
                topic: moved.topic.to_string(),
            };
            (queue, offset.0 as i64)
        };
        let body = ResetOffsetBody {
            offset_table: moved.offsets.iter().map(row).collect(),
        };
        let table = to_vec(&body);
        let members = self
            .clients
            .consumer_group(&self.vhosts.key(moved.namespace, &moved.group));
        for (session, client) in members.iter().flat_map(|group| once_each(&group.members)) {
            // The group is not enough to learn the name of a topic.
            let rights = Rights::rocketmq(client.user.clone(), *session, client.address.ip());
            if !rights.may_list(Resource::Address(&moved.topic), cx) {
                continue;
            }
            let code = RequestCode::ResetConsumerClientOffset;
            let table_for_c;
            let table = if client.language == Language::Cpp {
                table_for_c = to_vec(&ResetOffsetBodyForC::from(&body));
                &table_for_c
            } else {
                &table
            };
            self.connections
                .send_oneway(*session, code, header, table, cx);
        }
        table
    }

    /// Drops resets of groups without members: a new member asks for its start offset.
    pub fn forget_resets(&mut self, cx: &Context<'_>) {
        if self.resets.queues.is_empty() {
            return;
        }
        let groups = self.clients.consumer_groups();
        let online: BTreeSet<ConsumerGroupId> = groups
            .map(|(key, _)| self.vhosts.split(key))
            .filter_map(|(namespace, name)| Some(cx.topology.scope(namespace).group(name)?.id))
            .collect();
        self.resets.retain(|group, _| online.contains(&group));
    }
}

#[cfg(test)]
mod tests {
    use broker::id::AddressId;

    use super::*;

    const GROUP: ConsumerGroupId = ConsumerGroupId(1);

    fn moved(offset: u64) -> (PartitionId, OffsetResets) {
        let queue = PartitionId {
            address: AddressId(1),
            number: 0,
        };
        let moved = MovedOffset {
            offset: Position(offset),
            redirect_at: SteadyTime(100),
        };
        let mut resets = OffsetResets::default();
        resets.insert((GROUP, queue), moved, &"ann".into());
        (queue, resets)
    }

    #[test]
    fn offsets_of_before_are_not_stored() {
        let (queue, mut resets) = moved(5);
        assert!(!resets.accept(GROUP, queue, Position(70)));
        assert!(resets.accept(GROUP, queue, Position(5)));
        assert!(resets.accept(GROUP, queue, Position(70)));
    }

    #[test]
    fn a_consumer_that_does_not_restart_is_redirected() {
        let (queue, mut resets) = moved(5);
        assert_eq!(
            resets.redirect(GROUP, queue, Position(70), SteadyTime(99)),
            None
        );
        let sent = resets.redirect(GROUP, queue, Position(70), SteadyTime(100));
        assert_eq!(sent, Some(Position(5)));
        assert!(
            resets.queues.is_empty(),
            "only once: it may want to be elsewhere"
        );
        let (queue, mut resets) = moved(5);
        assert_eq!(
            resets.redirect(GROUP, queue, Position(5), SteadyTime(0)),
            None
        );
        assert!(resets.queues.is_empty());
    }
}
