//! The sessions of [workers](crate::workers), which come from an earlier lead.

use super::{Dispatch, OutstandingState};
use crate::band::Band;
use crate::command_batch::StreamStart;
use crate::id::{ConsumerId, Millis, Position, ReactorId, SessionId};
use crate::shard_state::ShardState;
use crate::workers::HeldDeliveries;

impl Dispatch {
    /// Must precede all deliveries of this lead.
    pub fn restore_held(
        &mut self,
        session: SessionId,
        mut held: HeldDeliveries,
        shard_state: &ShardState,
        now: Millis,
    ) {
        let found = Self::queue(&mut self.queues, held.queue, shard_state);
        let Some((state, known)) = found.filter(|(_, known)| !known.is_stream()) else {
            return;
        };
        held.positions.retain(|&position| {
            state.end_delay(known, position);
            let is_free = known.is_live(position) && state.is_free(position);
            if is_free {
                let lease = held.ack_timeout_ms.map_or(0, |timeout_ms| {
                    let deadlines = state.ack_deadlines.get_or_insert_default();
                    deadlines.add((position, session, held.consumer), timeout_ms, now)
                });
                let leased = OutstandingState::Leased {
                    session,
                    redelivered: true,
                    is_batched: false,
                    lease,
                    generation: state.leases.begin(now),
                };
                state.mark_outstanding(known, position, leased);
            }
            is_free
        });
        for position in held.positions {
            self.remember_outstanding(held.queue, position, shard_state);
        }
        let holder = self.sessions.entry(session).or_default();
        holder.holds.insert(held.queue);
        self.mark_dirty(held.queue, shard_state);
    }

    /// The offset of a new consumer of a stream, if another lead would find another one.
    pub fn relative_start(&self, consumer: ConsumerId, now: Millis) -> Option<Position> {
        let attached = self.consumers.get(&consumer)?;
        match attached.options.start {
            StreamStart::Last | StreamStart::Next => Some(attached.scan.at(Band::FIRST)),
            StreamStart::Time(time) if time > now => Some(attached.end.at(Band::FIRST)),
            StreamStart::First | StreamStart::Offset(_) | StreamStart::Time(_) => None,
        }
    }

    /// Visits all sessions.
    pub fn sessions_at(&self, worker: ReactorId) -> impl Iterator<Item = SessionId> {
        let all = self.sessions.keys().copied();
        all.filter(move |it| it.worker() == Some(worker))
    }
}
