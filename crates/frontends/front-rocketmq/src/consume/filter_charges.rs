//! Charges the filters that pulls and pops keep to the [account of memory](broker::memory).
//!
//! A request keeps the filter of its group, too, even when a later heartbeat has replaced it. The requests of one
//! connection share the charge for such a filter.

use std::collections::BTreeMap;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use broker::id::SessionId;
use broker::limits_met::Limit;
use broker::memory::{MemoryCharge, MemoryKind};
use declarations::rocketmq::error::RocketmqError;
use gateway::frontend::Context;

use super::selection::Selection;

/// A smaller filter is not worth a charge: the request itself is larger.
const FREE_BYTES: u64 = 256;
/// The table forgets ended charges when it has this many entries more than twice the live ones.
const ENDED_MIN: usize = 64;

/// The request that has it must keep its filter, too.
pub type FilterCharge = Option<Rc<MemoryCharge>>;

#[derive(Debug, Default)]
pub struct FilterCharges {
    /// By the address of the filter, which no other has while the charge lives.
    charges: BTreeMap<(SessionId, usize), Weak<MemoryCharge>>,
    /// When ended charges were last forgotten.
    live_count: usize,
}

impl FilterCharges {
    /// # Errors
    /// Busy, if the connection may not keep the filter.
    pub fn charge(
        &mut self,
        selection: &Selection,
        session: SessionId,
        cx: &Context<'_>,
    ) -> Result<FilterCharge, RocketmqError> {
        let (address, bytes) = match selection {
            Selection::All => return Ok(None),
            Selection::Tags(tags) => (tags.as_ptr().addr(), size_of_val(&**tags) as u64),
            Selection::Filter(filter) => (Arc::as_ptr(filter).addr(), filter.memory_bytes()),
        };
        let Some(holder) = cx.memory_holder(session).filter(|_| bytes > FREE_BYTES) else {
            return Ok(None);
        };
        let key = (session, address);
        if let Some(shared) = self.charges.get(&key).and_then(Weak::upgrade) {
            return Ok(Some(shared));
        }
        let admitted = holder.admits(MemoryKind::Connections, bytes);
        admitted.map_err(|it| RocketmqError::retry_later(&it.to_string()).at(Limit::MEMORY))?;
        if self.charges.len() >= 2 * self.live_count + ENDED_MIN {
            self.charges.retain(|_, charge| charge.strong_count() > 0);
            self.live_count = self.charges.len();
        }
        let charge = Rc::new(holder.charge(MemoryKind::Connections, bytes));
        self.charges.insert(key, Rc::downgrade(&charge));
        Ok(Some(charge))
    }
}
