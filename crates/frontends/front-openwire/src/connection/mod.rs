//! What a client has opened on its connection. Each part owns its state, and gets the parts that it needs as
//! arguments. The connection passes commands and events to them.

mod blocked;
pub(crate) mod client;
pub(crate) mod cluster_clients;
pub(crate) mod commands;
pub(crate) mod connect;
pub(crate) mod connections;
mod events;
pub(crate) mod input;
pub(crate) mod memory;
mod rehearsal;
mod removal;
mod report;
mod signals;

use gateway::frontend::CloseMode;
use gateway::shell::LivenessCheck;
use openwire::{KeepAliveInfo, OpenwireCommand};

use crate::consume::consumers::OpenwireConsumers;
use crate::network::Forwarder;
use crate::produce::blocked_sends::BlockedSends;
use crate::produce::sessions::OpenwireSessions;
use crate::stomp::StompConnection;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::lifecycle::OpenwirePhase;
use crate::wire::scope::OpenwireScope;

/// Prolongs the time to log in while the password is checked.
const LOGIN_CHECK_MS: u64 = 10_000;

#[derive(Default)]
pub(crate) struct OpenwireConnection {
    pub sessions: OpenwireSessions,
    pub consumers: OpenwireConsumers,
    pub transactions: OpenwireTransactions,
    pub blocked_sends: BlockedSends,
    /// Set if the peer is a broker to which messages are forwarded.
    pub forwarder: Option<Box<Forwarder>>,
    /// Set if the client speaks STOMP, except while it executes frames.
    pub stomp: Option<Box<StompConnection>>,
}

impl OpenwireConnection {
    /// Must be called once per batch if a consumer is marked.
    pub fn finish_batch(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if scope.wire.stomp.is_some() {
            self.consumers
                .acknowledge_automatically(&mut self.transactions, scope);
        }
        self.consumers.grant_credit(scope);
    }

    /// Must be called when the timer has expired.
    pub fn on_timer(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        let now = scope.cx.steady_now();
        scope.wire.liveness.stop();
        if scope.wire.lifecycle.is_closing() {
            return;
        }
        if scope.wire.lifecycle.phase() == OpenwirePhase::Negotiating {
            match scope.client.awaits_login {
                true => scope.wire.liveness.check_at(now.plus(LOGIN_CHECK_MS)),
                false => scope.close_connection(CloseMode::Now),
            }
            return;
        }
        if scope.wire.keep_alive.close_at.is_some_and(|at| at <= now) {
            scope.close_connection(CloseMode::AfterFlush);
            return;
        }
        self.wake_blocked(scope);
        self.consumers
            .continue_sliced_replay(self.forwarder.as_deref(), scope);
        self.consumers.expire_pulls(scope);
        if let Some(at) = self.consumers.next_pull_end() {
            scope.wire.liveness.check_at(at);
        }
        // Silence does not count while reading is paused; an alarm may last long.
        let is_stomp_paused = self.stomp.as_ref().is_some_and(|it| it.is_read_paused());
        let is_paused =
            self.blocked_sends.is_read_paused() || is_stomp_paused || scope.client.awaits_login;
        if is_paused {
            scope.wire.liveness.count_input(scope.cx);
        }
        self.end_slow_consumers(!is_paused && !scope.wire.waiting.is_blocked(), scope);
        if scope.wire.lifecycle.is_closing() {
            return;
        }
        let has_unsent = scope.cx.connections.unsent(scope.session) > 0;
        let is_reading = !scope.wire.waiting.is_blocked() && !has_unsent;
        let wire = &mut *scope.wire;
        match wire.keep_alive.check(&mut wire.liveness, now, is_reading) {
            LivenessCheck::Alive => {}
            LivenessCheck::SendHeartbeat => {
                let info = KeepAliveInfo::default();
                scope.send(&OpenwireCommand::KeepAliveInfo(info));
            }
            LivenessCheck::Silent => {
                let seconds = wire.keep_alive.limit_ms(is_reading) / 1000;
                scope.abort(&format!("nothing received for {seconds} s"));
            }
        }
    }

    /// Runs `work` if this side of a bridge sends messages. An error ends the bridge.
    pub fn with_forwarder(
        &mut self,
        scope: &mut OpenwireScope<'_, '_>,
        work: impl FnOnce(
            &mut Forwarder,
            &mut OpenwireConsumers,
            &mut OpenwireScope<'_, '_>,
        ) -> Result<(), String>,
    ) {
        if let Some(forwarder) = &mut self.forwarder
            && let Err(reason) = work(forwarder, &mut self.consumers, scope)
        {
            scope.abort(&reason);
        }
    }

    /// Runs `work` if the client speaks STOMP.
    pub fn with_stomp<T>(
        &mut self,
        work: impl FnOnce(&mut StompConnection, &mut OpenwireConnection) -> T,
    ) -> Option<T> {
        let mut stomp = self.stomp.take()?;
        let done = work(&mut stomp, self);
        self.stomp = Some(stomp);
        Some(done)
    }
}
