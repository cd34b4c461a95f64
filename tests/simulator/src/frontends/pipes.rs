//! Moves the bytes between clients and front ends in random pieces.

use store::Rng;
use testbed::harness_connections::HarnessConnection;

pub(crate) trait InPieces {
    /// Transfers a random part of the sent bytes.
    fn transfer(&mut self, rng: &mut Rng);

    /// Reads a random part of the front end's output.
    fn receive(&mut self, rng: &mut Rng) -> Vec<u8>;

    /// The sender is gone. Transfers a random part of its last bytes, and returns whether the front end has
    /// seen all that it reads.
    fn drain(&mut self, rng: &mut Rng) -> bool;
}

impl InPieces for HarnessConnection {
    fn transfer(&mut self, rng: &mut Rng) {
        let piece = piece(self.at_peer.len(), rng);
        self.arrive(piece);
    }

    fn receive(&mut self, rng: &mut Rng) -> Vec<u8> {
        let piece = piece(self.out.len(), rng);
        self.out.drain(..piece).collect()
    }

    fn drain(&mut self, rng: &mut Rng) -> bool {
        self.transfer(rng);
        !self.has_input && (self.at_peer.is_empty() || self.read_paused)
    }
}

/// A random part of this number of bytes: mostly all, often some, sometimes none.
fn piece(bytes: usize, rng: &mut Rng) -> usize {
    if bytes == 0 {
        return 0;
    }
    let most = match rng.below(12) {
        0 => 0,
        1 => 1 + rng.below(7),
        2 | 3 => 1 + rng.below(100),
        4 => 1 + rng.below(2_000),
        _ => bytes as u64,
    };
    bytes.min(most as usize)
}
