//! Executes the commands of frames, and keeps their receipts until they are answered.

use std::collections::BTreeMap;

use gateway::frontend::CLOSED_BY_CLIENT;
use openwire::{BaseCommand, OpenwireCommand, RemoveInfo};
use stomp::StompFrame;

use super::StompConnection;
use crate::connection::OpenwireConnection;
use crate::consume::requeue::LastDelivered;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

/// While unanswered requests need more memory, no frame is executed.
const REQUESTS_BYTES_MAX: usize = 4 << 20;
/// The memory of a request without its receipt.
const REQUEST_BYTES: usize = 64;

/// What a command does besides its RECEIPT, or what must be undone if it fails.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum StompEffect {
    Nothing,
    /// The number of the subscription.
    Subscribe(i64),
    /// The number of the transaction.
    Commit(i64),
    Disconnect,
}

pub(super) struct StompRequest {
    pub receipt: Option<Box<str>>,
    pub effect: StompEffect,
}

impl StompRequest {
    fn bytes(&self) -> usize {
        REQUEST_BYTES + self.receipt.as_deref().map_or(0, str::len)
    }
}

/// The commands that wait for their response, by command id.
#[derive(Default)]
pub(super) struct StompRequests {
    waiting: BTreeMap<i32, StompRequest>,
    last_id: i32,
    bytes: usize,
}

impl StompRequests {
    pub fn is_full(&self) -> bool {
        self.bytes > REQUESTS_BYTES_MAX
    }

    /// The base of a command. It requests a response only if something depends on that.
    pub fn add(&mut self, receipt: Option<&str>, effect: StompEffect) -> BaseCommand {
        if receipt.is_none() && effect == StompEffect::Nothing {
            return BaseCommand::default();
        }
        let receipt = receipt.map(Box::from);
        let request = StompRequest { receipt, effect };
        self.last_id = self.last_id % i32::MAX + 1;
        self.bytes += request.bytes();
        self.waiting.insert(self.last_id, request);
        BaseCommand::request(self.last_id)
    }

    pub fn remove(&mut self, id: i32) -> Option<StompRequest> {
        let request = self.waiting.remove(&id)?;
        self.bytes -= request.bytes();
        Some(request)
    }

    /// The memory of all of them.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl StompConnection {
    pub(super) fn disconnect_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        let connections = &mut scope.cx.connections;
        connections.set_end_reason(scope.session, CLOSED_BY_CLIENT);
        self.is_disconnecting = true;
        let removal = OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id: Some(scope.client.connection_id().into()),
            last_delivered_sequence_id: LastDelivered::UNKNOWN,
            ..RemoveInfo::default()
        });
        execute_for(frame, StompEffect::Disconnect, removal, conn, scope)
    }
}

/// Executes a command whose error the caller reports.
pub(super) fn execute(
    command: OpenwireCommand<'_>,
    conn: &mut OpenwireConnection,
    scope: &mut OpenwireScope<'_, '_>,
) -> CommandResult {
    let progress = conn.try_command(command, scope);
    progress.map_err(|(failure, _)| failure)
}

/// Executes the last command of a frame. Its response becomes the RECEIPT.
pub(super) fn execute_for(
    frame: &StompFrame<'_>,
    effect: StompEffect,
    mut command: OpenwireCommand<'_>,
    conn: &mut OpenwireConnection,
    scope: &mut OpenwireScope<'_, '_>,
) -> CommandResult {
    let requests = &mut scope.wire.stomp().requests;
    let base = requests.add(frame.header("receipt"), effect);
    command.set_base_command(base);
    let progress = execute(command, conn, scope);
    if progress != Ok(CommandProgress::Done) {
        scope.wire.stomp().requests.remove(base.command_id);
    }
    progress
}
