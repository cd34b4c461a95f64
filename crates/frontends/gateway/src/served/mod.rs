//! Runs a front end on a worker, away from the thread that decides, which is called the *core* here.
//!
//! ```text
//! worker: EventLoop, front end, guard, TrunkEngine ── CommandBatch ──────────────▶ core: EventLoop, engine
//!                                                  ◀── CoreState, ServedEvents ──
//! ```
//!
//! A connection begins in the core, which checks its login and counts it. Then its front end may
//! [export](crate::frontend::FrontendHooks::export) it, and another instance of that front end *serves* it. This module
//! has no thread and no socket: the server or a test carries the batches.
//!
//! Invariants for whoever carries them:
//! - Each direction keeps its order.
//! - All workers are sent a new [`CoreState`] before any client gets an answer that depends on it.
//! - A worker takes the newest state after it has read a socket, and before it parses those bytes.
//!
//! Caveat: unlike in the core, events can be on their way while a front end gives further commands.

mod engine;
mod events;
mod questions;

use broker::node::Node;
use broker::topology::Topology;

use crate::frontend::{Alarms, Frontend, FrontendKind};
pub use engine::TrunkEngine;
pub use events::{ServedEvents, output_of};
pub use questions::{WorkerAnswer, WorkerQuestion};

/// With which leads a worker keeps its connections.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WorkerReach {
    /// Its front end is made from that of this lead, and shares its counts.
    ThisLead,
    /// It may be on another node.
    AnyLead,
}

/// Creates a further instance of a front end, which shares the limits of the first.
pub type FrontendSeed = Box<dyn FnOnce() -> Box<dyn Frontend> + Send>;

/// What a worker must know of the core to parse input.
#[derive(Clone)]
pub struct CoreState {
    pub topology: Topology,
    pub alarms: Alarms,
    /// The core records [timelines](broker::timeline).
    pub is_recording: bool,
}

/// A [`CoreState`] that is not copied yet.
#[derive(Clone, Copy)]
pub struct CoreView<'a> {
    pub topology: &'a Topology,
    pub alarms: Alarms,
    pub is_recording: bool,
    pub node: Option<&'a Node>,
}

impl CoreView<'_> {
    pub fn is_unchanged_since(self, earlier: &CoreState) -> bool {
        (self.alarms, self.is_recording) == (earlier.alarms, earlier.is_recording)
            && self.topology.is_unchanged_since(&earlier.topology)
    }

    pub fn to_state(self) -> CoreState {
        CoreState {
            topology: self.topology.clone(),
            alarms: self.alarms,
            is_recording: self.is_recording,
        }
    }
}

/// What the event loop of a worker begins with.
pub struct LoopSeed {
    pub(crate) kind: FrontendKind,
    pub(crate) frontend: FrontendSeed,
    pub(crate) state: CoreState,
}

impl LoopSeed {
    /// For a worker whose core may be on another node, and that shares no memory with it.
    pub fn apart(kind: FrontendKind, frontend: FrontendSeed, state: CoreState) -> LoopSeed {
        LoopSeed {
            kind,
            frontend,
            state,
        }
    }

    pub fn state(&self) -> &CoreState {
        &self.state
    }
}
