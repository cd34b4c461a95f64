//! Nodes with real stores and links on loopback. Consensus is faked: see `node`.

mod node;

mod copy;
mod founding;
mod messages;
mod recovery;
