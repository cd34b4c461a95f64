//! Joins the connections' [budget of output](crate::output_budget) and the broker's rations.

use std::collections::BTreeMap;

use broker::limits_met::LimitedParty;

use super::{AccessControl, ConnectionBuffers, Engine, EventLoop};
use crate::common_limits::OUTPUT;
use crate::frontend::CloseMode;
use crate::output_budget::OutputBudget;

const STALL_REASON: &str = "the client does not take its messages, and others need the memory";

impl<E: Engine, C: ConnectionBuffers, A: AccessControl> EventLoop<E, C, A> {
    /// Must be called before each step of the engine.
    #[inline]
    pub(super) fn ration_deliveries(&mut self) {
        if let Some(budget) = self.connections.output_budget_mut()
            && !budget.has_plenty()
        {
            budget.expects_requests = true;
            self.follow_output();
        }
    }

    fn follow_output(&mut self) {
        let budget = self.connections.output_budget_mut();
        if let Some(rationing) = budget.and_then(OutputBudget::take_change)
            && let Some(node) = self.engine.rationed_node()
        {
            node.set_rationing(rationing);
        }
    }

    /// Renews the rations. The sockets must have been offered the output of the last turn.
    pub(super) fn check_output(&mut self) {
        let budget = self.connections.output_budget_mut();
        if budget.is_some_and(|it| !it.has_plenty()) {
            self.renew_rations();
        }
    }

    #[cold]
    fn renew_rations(&mut self) -> Option<()> {
        let (connections, now) = (&mut self.connections, self.clocks.to_steady(self.now));
        let budget = connections.output_budget_mut()?;
        budget.expects_requests = false;
        let mut grants = Vec::new();
        if budget.next_check() <= now {
            let sessions = budget.sessions().into_iter();
            let measured = sessions.filter_map(|it| Some((it, connections.measure_unsent(it)?)));
            let unsent = BTreeMap::from_iter(measured);
            let stalled;
            (stalled, grants) = connections.output_budget_mut()?.check(&unsent, now);
            for session in stalled {
                self.engine.topology().limit_met(session, OUTPUT);
                connections.set_end_reason(session, STALL_REASON);
                connections.close(session, CloseMode::Now);
            }
            for session in connections.output_budget_mut()?.take_offers(now) {
                connections.offer_output(session);
            }
            if let Some(line) = connections.output_budget_mut()?.take_warning(now) {
                connections.warn_of_output(&line);
                self.engine
                    .topology()
                    .limits_met()
                    .note(OUTPUT, LimitedParty::default());
            }
        }
        for request in self.engine.rationed_node()?.take_ration_requests() {
            let unsent = connections.measure_unsent(request.session);
            grants.extend(
                connections
                    .output_budget_mut()?
                    .answer(request, unsent, now),
            );
        }
        self.follow_output();
        let node = self.engine.rationed_node()?;
        for (session, bytes) in grants {
            node.grant_ration(session, bytes);
        }
        Some(())
    }
}
