//! What the event loop needs of its engine, its sockets and the users. The server and the simulations implement it.

use broker::command_batch::CommandBatch;
use broker::counters::{QueueReport, QueueSizes};
use broker::event::{Event, Records};
use broker::id::{Index, Millis, QueueId, SessionId};
use broker::node::{Node, PublisherPace};
use broker::padded_bytes::PaddedBytes;
use broker::timeline::{ClientDescription, TimelineRecorder};
use broker::topology::Topology;

use crate::access::Access;
use crate::frontend::Connections;
use crate::output_budget::OutputBudget;
use crate::publish_rates::RateGrant;
use crate::served::CoreView;

/// The node with its log.
pub trait Engine {
    /// Ends the process.
    type Error;

    /// For routing, as of the last applied change.
    fn topology(&self) -> &Topology;

    fn records(&self) -> &dyn Records;

    /// `None` if the queue does not exist.
    fn queue_report(&self, queue: QueueId) -> Option<QueueReport>;

    fn queue_sizes(&self, queue: QueueId) -> Option<QueueSizes>;

    fn has_room_for_job(&self, user: &str) -> bool;

    /// The last applied entry. 0 if the engine does not tell.
    fn log_end(&self) -> Index {
        Index(0)
    }

    /// Takes what the log has finished. `true`: the node must be advanced.
    fn complete(&mut self) -> Result<bool, Self::Error>;

    /// Whether the node must be advanced even without commands.
    fn has_work(&self) -> bool;

    fn deadline(&self) -> Option<Millis>;

    fn publisher_pace(&self, session: SessionId, now: Millis) -> PublisherPace;

    /// See [`EventLoop::time_skipped`](super::EventLoop::time_skipped).
    fn time_skipped(&mut self, ms: u64);

    /// Whether any alarm is raised. Called once per change; a lead begins without one.
    fn set_alarm(&mut self, is_raised: bool);

    /// The node, only for the trunks of [registered workers](broker::workers), and for [`crate::predecessors`].
    fn own_node(&self) -> Option<&Node> {
        None
    }

    /// The node, only to [ration its deliveries](crate::output_budget). Connections with a budget need it.
    fn rationed_node(&mut self) -> Option<&mut Node> {
        None
    }

    /// `None` if the engine records no timelines.
    fn timeline_recorder(&mut self) -> Option<&mut TimelineRecorder> {
        None
    }

    /// Whether another engine executes the batches, and records timelines.
    fn is_recorded_elsewhere(&self) -> bool {
        false
    }

    /// Executes a command batch and advances the node. The caller must take the events next.
    /// Returns the number of stored messages.
    fn step(&mut self, batch: CommandBatch, now: Millis) -> Result<usize, Self::Error>;

    fn take_events(&mut self) -> Vec<Event>;

    /// Takes the emptied list of events back for reuse, and frees records that the events needed.
    fn events_delivered(&mut self, emptied: Vec<Event>);

    /// Starts to sync the log. `true`: it is synced already, and [`Engine::complete`] has the
    /// completions.
    fn commit(&mut self) -> bool;

    /// Like [`Engine::commit`], but never waits for the disk.
    fn commit_in_background(&mut self);
}

/// Connections that keep the bytes which their front end has not consumed.
pub trait ConnectionBuffers: Connections {
    /// The sessions whose unread bytes must be offered again.
    fn take_resumed(&mut self) -> Vec<SessionId>;

    fn take_unread(&mut self, session: SessionId) -> PaddedBytes;

    /// Takes the bytes back after the front end has consumed some from the front.
    fn keep_unread(&mut self, session: SessionId, bytes: PaddedBytes, consumed: usize);

    /// Called between two rounds. May send what is too large to keep, and pause deliveries.
    fn relieve(&mut self, commands: &mut CommandBatch);

    /// See [`Connections::output_budget_mut`].
    fn output_budget(&self) -> Option<&OutputBudget>;

    /// The latest number of unsent bytes, for the budget. `None`: the session has no connection that will send them.
    fn measure_unsent(&mut self, session: SessionId) -> Option<usize>;

    /// Tries soon to write to a socket that has not become writable, to see whether its peer has taken bytes.
    fn offer_output(&mut self, _session: SessionId) {}

    /// Whether the front end has [paused](Connections::pause_reading) the connection.
    fn is_read_paused(&self, _session: SessionId) -> bool {
        false
    }

    /// Whether the peer is gone, so that the socket is read to its end in any case.
    fn is_reset(&self, _session: SessionId) -> bool {
        false
    }

    /// The memory of input that has left the socket, and was not offered to the front end yet.
    fn read_ahead_bytes(&self, _session: SessionId) -> usize {
        0
    }

    /// The user, the name and the addresses of a connection, for timelines.
    fn describe(&self, _session: SessionId) -> Option<ClientDescription> {
        None
    }

    /// Writes a warning of the budget to the operator's log.
    fn warn_of_output(&mut self, _line: &str) {}

    /// Whether a worker has begun to [serve](crate::served) connections in this lead.
    fn has_serving_workers(&self) -> bool {
        false
    }

    /// Sends the state to those workers if it has changed. Then takes the events of their connections out of the list.
    fn pass_to_workers(&mut self, _: CoreView<'_>, _events: &mut Vec<Event>, _: &dyn Records) {}

    /// Passes a grant to the worker that serves its session, if there is one.
    fn grant_served(&mut self, _grant: RateGrant) {}

    /// Has the worker that serves a connection tell its client why it is closed. `false`: none serves it.
    fn disconnect_served(&mut self, _session: SessionId, _reason: &str) -> bool {
        false
    }
}

/// Creates the [`Access`] for one state of the topology.
pub trait AccessControl {
    fn access<'a>(&'a self, topology: &'a Topology, now: Millis) -> impl Access + 'a;
}
