//! The state of a connection below its commands: codec, timer, phase, and the command that waits.

pub(crate) mod codec;
pub(crate) mod keep_alive;
pub(crate) mod lifecycle;
pub(crate) mod token;
pub(crate) mod waiting;
