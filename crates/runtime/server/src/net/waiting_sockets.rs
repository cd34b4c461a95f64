//! Sockets that were accepted, and wait for a [place](crate::net::admission) to log in.
//!
//! The system's queue of a port is short. While it is full, the system completes handshakes that it then forgets, and
//! resets these clients after a minute or two. So the server empties that queue as long as it has descriptors. A
//! waiting socket is not watched and not read, and no time limit runs for it.

use std::collections::VecDeque;
use std::net::SocketAddr;

use mio::net::TcpStream;

/// Of all ports. The system keeps what each one has received.
const WAITING_MAX: usize = 1 << 17;
/// This fraction of the descriptors is left for the clients of other ports.
const RESERVE_DIVISOR: usize = 16;

/// Those of one port, oldest first.
pub(crate) type WaitingSockets = VecDeque<(TcpStream, SocketAddr)>;

/// How many more sockets may wait. `used` descriptors include those of the `waiting` ones.
pub(crate) fn room(waiting: usize, used: usize, descriptors_max: usize) -> usize {
    let usable = descriptors_max - descriptors_max.div_ceil(RESERVE_DIVISOR);
    (usable.saturating_sub(used)).min(WAITING_MAX.saturating_sub(waiting))
}
