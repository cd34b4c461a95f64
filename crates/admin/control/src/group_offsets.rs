//! Sets from where a RocketMQ group reads on.
//!
//! Connected members remember their offsets and report them again. So the front end ignores these
//! reports until the members have the new offsets.

use std::collections::BTreeMap;

use api::missing::ObjectKind;
use api::object_request::{GroupReset, GroupStart};
use broker::command_batch::{Command, OffsetBoundary};
use broker::event::{CommandAnswer, Event};
use broker::id::{Millis, PartitionId, Position, Token};
use gateway::operated::MovedOffsets;
use server::mailbox::session::ControlSession;
use server::mailbox::{ControlHandle, LoopEnded};

use super::lists;
use crate::error::ControlError;

/// Returns the number of queues of the topic.
pub(super) fn reset(handle: &ControlHandle, reset: &GroupReset) -> Result<usize, ControlError> {
    let GroupReset {
        vhost,
        group: name,
        topic,
        start,
    } = reset;
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, vhost)?;
    let no_group = || ControlError::missing(ObjectKind::Group, "group", name);
    let group = scope.group(name).ok_or_else(no_group)?.id;
    let address = scope.address(topic).filter(|one| lists::is_topic(one));
    let no_topic = || ControlError::missing(ObjectKind::Other, "RocketMQ topic", topic);
    let address = address.ok_or_else(no_topic)?;
    let session = ControlSession::open(handle)?;
    let partitions = lists::partitions(address);
    let find =
        |(token, partition): (u64, &PartitionId)| offset_of(*start, *partition, Token(token));
    let answers = session.run((0..).zip(&partitions).map(find).collect())?;
    let mut offsets = BTreeMap::new();
    for answer in answers {
        let Event::Done { token, result, .. } = answer else {
            continue;
        };
        let offset = match (result?, start) {
            (CommandAnswer::Bounds(bounds), GroupStart::First) => bounds.first,
            (CommandAnswer::Bounds(bounds), _) => bounds.next,
            (CommandAnswer::Offset(offset), _) => offset.unwrap_or(Position(0)),
            (other, _) => unreachable!("{other:?} answers no search for an offset"),
        };
        offsets.insert(partitions[token.0 as usize], offset);
    }
    let set_cursor = |(partition, offset): (&PartitionId, &Position)| Command::SetCursor {
        group,
        partition: *partition,
        offset: *offset,
    };
    let cursors = offsets.iter().map(set_cursor).collect();
    let moved = MovedOffsets {
        namespace: scope.namespace(),
        group: name.as_str().into(),
        topic: topic.as_str().into(),
        offsets,
    };
    if !expect_offsets(handle, moved.clone())? {
        let text = "the offsets of too many groups are being moved; try again in a minute";
        return Err(ControlError::Refused(text.to_owned()));
    }
    session.settle(cursors)?;
    let queues = moved.offsets.len();
    handle.ask(move |view| {
        view.event_loop.for_each_frontend(|frontend, cx| {
            if let Some(rocketmq) = frontend.as_rocketmq() {
                rocketmq.offsets_moved(&moved, cx);
            }
        });
    })?;
    Ok(queues)
}

/// Answers `false` if the front end refuses.
fn expect_offsets(handle: &ControlHandle, moved: MovedOffsets) -> Result<bool, LoopEnded> {
    handle.ask(move |view| {
        let mut is_accepted = true;
        view.event_loop.for_each_frontend(|frontend, cx| {
            let rocketmq = frontend.as_rocketmq();
            is_accepted &= rocketmq.is_none_or(|it| it.expect_offsets(&moved, cx));
        });
        is_accepted
    })
}

fn offset_of(start: GroupStart, partition: PartitionId, token: Token) -> Command {
    match start {
        GroupStart::First | GroupStart::Next => Command::Bounds { token, partition },
        GroupStart::Time(ms) => Command::OffsetAt {
            token,
            partition,
            time: Millis(ms),
            boundary: OffsetBoundary::Lower,
        },
    }
}
