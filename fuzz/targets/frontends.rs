//! Shared by the front end targets: a client that sends bytes in pieces, is silent, then
//! disconnects.

use broker::id::SessionId;
use gateway::frontend::CloseMode;

use testbed::harness::GatewayHarness;

/// Longer than every timeout of a front end that a single connection can cause.
const SILENCE_MS: u64 = 130_000;

/// Sends the bytes in pieces with 1 ms between them, waits, then disconnects.
pub fn converse(world: &mut GatewayHarness, session: SessionId, pieces: u8, bytes: &[u8]) {
    let piece = bytes.len() / 16 + usize::from(pieces) * 4 + 1;
    for piece in bytes.chunks(piece) {
        if matches!(world.closing(session), Some(CloseMode::Now)) {
            break;
        }
        world.send(session, piece);
        world.take(session);
        world.advance_time(1);
    }
    world.advance_time(SILENCE_MS);
    world.disconnect(session);
    world.advance_time(1);
}
