//! Lets a partition begin at a later position, so that a copy keeps the positions of its source.

use super::batch_context::BatchContext;
use super::{MACHINE_VERSION_THIRD, Node};
use crate::event::CommandAnswer;
use crate::id::{PartitionId, Position, SessionId, Token};
use crate::refusal::{Refusal, ResourceKind};
use crate::shard_state::Fact;

/// Half of the first [band](crate::band) remains for messages.
const START_MAX: u64 = 1 << 47;

impl Node {
    pub(super) fn start_partition(
        &self,
        (session, token): (SessionId, Token),
        partition: PartitionId,
        at: Position,
        context: &mut BatchContext<'_>,
    ) {
        if let Err(refusal) = self.check_start(partition, at) {
            return context.answer(session, token, Err(refusal));
        }
        let draft = context.log_draft();
        draft.fact(Fact::Started { partition, at });
        draft.must_sync = true;
        context.answer_when_applied(session, token, Ok(CommandAnswer::Done));
    }

    fn check_start(&self, partition: PartitionId, at: Position) -> Result<(), Refusal> {
        (self.planned).require_version(MACHINE_VERSION_THIRD, "a copy with equal offsets")?;
        if !self.has_partition(partition) {
            let address = self.planned.address_by_id(partition.address);
            return Err(Refusal::NotFound {
                kind: ResourceKind::Address,
                name: address.map_or("", |it| &it.spec.name).into(),
            });
        }
        match at.0 <= START_MAX {
            true => Ok(()),
            false => Err(Refusal::LimitReached {
                limit: "offsets before the first message",
                max: START_MAX,
            }),
        }
    }
}
