//! Gives the cluster a name of its own. Two downstreams with the default name would share one buffer in their
//! upstream, and each would discard the other's messages as its own.

use broker::command_batch::Command;
use broker::id::{NamespaceId, SessionId, Token};
use broker::topology::TopologyChange;
use declarations::rabbitmq::parameter::CLUSTER_NAME;
use gateway::clock::SteadyTime;
use gateway::frontend::Context;
use gateway::guard::Exception;

const RETRY_MS: u64 = 5_000;

pub(super) struct ClusterNaming {
    pub session: SessionId,
    is_asking: bool,
    pub retry_at: Option<SteadyTime>,
}

impl ClusterNaming {
    pub fn new(session: SessionId) -> ClusterNaming {
        ClusterNaming {
            session,
            is_asking: false,
            retry_at: None,
        }
    }

    /// The name arrives as a change of the topology.
    pub fn ask(&mut self, cx: &mut Context<'_>) {
        if self.retry_at.is_some() || std::mem::replace(&mut self.is_asking, true) {
            return;
        }
        let change = TopologyChange::SetParameter {
            name: CLUSTER_NAME.into(),
            value: format!("\"troika-{:012x}\"", (cx.entropy)() >> 16).into(),
        };
        let command = Command::change(Token(0), NamespaceId::DEFAULT, change);
        cx.commands
            .push(self.session, Exception::BridgeState.permit(command));
    }

    pub fn succeeded(&mut self) {
        self.is_asking = false;
    }

    pub fn failed(&mut self, now: SteadyTime) {
        self.is_asking = false;
        self.retry_at = Some(now.plus(RETRY_MS));
    }
}
