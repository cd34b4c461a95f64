//! The reactor's end of one trunk: its connections, and the batch that they fill.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};

use broker::map::IdMap;
use reattach::TrunkId;

use super::frame::{CarriedId, PART_BYTES, TrunkFrame};
use super::parts::{Attempt, PartsInput};
use super::{BATCH_BYTES_MAX, lock};
use crate::net::connection_table::ConnectionSlot;
use crate::net::workers::WorkerOrder;

/// A batch of this weight is worth a system call before the end of the turn.
pub(crate) const LARGE_BYTES: usize = 2 * PART_BYTES;

/// Each connection of the trunk has a clone. Only the reactor uses them, so the lock is never contended.
#[derive(Clone)]
pub(crate) struct TrunkEnd(Arc<Mutex<TrunkState>>);

pub(crate) struct TrunkState {
    /// Of the table, or of a lingering connection.
    pub slots: IdMap<CarriedId, ConnectionSlot>,
    pub batch: TrunkBatch,
    /// The bytes of data and of credit in the batch.
    pub weight: usize,
    /// The connections that wait to add their next part. Some are closed by now.
    pub line: VecDeque<ConnectionSlot>,
    pub input: PartsInput,
    /// The last attempt of its [host](crate::net::served) to reattach.
    pub attempt: Option<(Attempt, TrunkId)>,
}

pub(crate) enum TrunkBatch {
    /// For a worker of this process.
    Orders(Vec<WorkerOrder>),
    /// For a link.
    Bytes(Vec<u8>),
}

impl TrunkEnd {
    pub fn new(batch: TrunkBatch) -> TrunkEnd {
        TrunkEnd(Arc::new(Mutex::new(TrunkState {
            slots: IdMap::default(),
            batch,
            weight: 0,
            line: VecDeque::new(),
            input: PartsInput::default(),
            attempt: None,
        })))
    }

    pub fn state(&self) -> MutexGuard<'_, TrunkState> {
        lock(&self.0)
    }

    pub fn send(&self, id: CarriedId, frame: TrunkFrame<'_>) {
        self.state().send(id, frame);
    }

    pub fn slot_of(&self, id: CarriedId) -> Option<ConnectionSlot> {
        self.state().slots.get(&id).copied()
    }

    pub fn is(&self, other: &TrunkEnd) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub fn slots(&self) -> Vec<ConnectionSlot> {
        self.state().slots.values().copied().collect()
    }
}

impl TrunkState {
    pub fn send(&mut self, id: CarriedId, frame: TrunkFrame<'_>) {
        self.weight += match &frame {
            TrunkFrame::Data(bytes) => bytes.len(),
            TrunkFrame::Credit { bytes, .. } => *bytes as usize,
            _ => 0,
        };
        match &mut self.batch {
            TrunkBatch::Orders(orders) => orders.push(WorkerOrder::Frame(id, frame.into_owned())),
            TrunkBatch::Bytes(out) => frame.encode(id, out),
        }
    }

    /// Only for a worker of this process.
    pub fn order(&mut self, order: WorkerOrder) {
        match &mut self.batch {
            TrunkBatch::Orders(orders) => orders.push(order),
            TrunkBatch::Bytes(_) => unreachable!("an order cannot leave the process"),
        }
    }

    pub fn is_large(&self) -> bool {
        self.weight >= LARGE_BYTES
    }

    /// Whether the batch takes another part.
    pub fn has_room(&self) -> bool {
        !matches!(&self.batch, TrunkBatch::Bytes(out) if out.len() >= BATCH_BYTES_MAX)
    }
}
