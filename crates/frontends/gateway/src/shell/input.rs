//! The received bytes of a connection, as its protocol gets them.

use broker::work::cost;

use crate::frontend::Context;

/// It shows its bytes only while the connection has a share of [work](broker::work) left. So a protocol's loop over
/// frames ends with the share, and the event loop offers the rest in a later turn.
#[derive(Clone, Copy)]
pub struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    /// The bytes behind the first `consumed`, to decode one frame, whose price is charged. `None` if the turn of the
    /// connection is over.
    #[inline]
    pub fn next_frame(self, consumed: usize, cx: &Context<'_>) -> Option<&'a [u8]> {
        let has_turn = cx.topology.work().charge_within(cx.share, cost::FRAME);
        self.0.get(consumed..).filter(|_| has_turn)
    }

    /// The number of all bytes.
    #[inline]
    pub fn end(self) -> usize {
        self.0.len()
    }
}
