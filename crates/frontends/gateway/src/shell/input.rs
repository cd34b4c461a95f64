//! The received bytes of a connection, as its protocol gets them.

use crate::frontend::Context;

/// It shows its bytes only while the connection has a share of [work](broker::work) left. So a protocol's loop over
/// frames ends with the share, and the event loop offers the rest in a later turn.
#[derive(Clone, Copy)]
pub struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    /// The bytes behind the first `consumed`, to decode one frame. `None` if the turn of the connection is over.
    #[inline]
    pub fn next_frame(self, consumed: usize, cx: &Context<'_>) -> Option<&'a [u8]> {
        self.0.get(consumed..).filter(|_| !cx.is_turn_over())
    }

    /// The number of all bytes.
    #[inline]
    pub fn end(self) -> usize {
        self.0.len()
    }
}
