//! Passes orders and reports between the RocketMQ front end and the [`Registrar`].

use std::any::Any;
use std::net::IpAddr;

use config::ListenerName;
use front_rocketmq::RocketmqFrontend;
use gateway::frontend::{Frontend, Protocol};

use super::Reactor;
use super::lead::LeadPhase;
use crate::listeners::ReservedPort;
use crate::registrar::{Registrar, StoppingRegistrar};

pub(super) struct Registering {
    /// The addresses at which RocketMQ's broker listens.
    bound: Vec<IpAddr>,
    /// Started by the first order of a lead.
    registrar: Option<Registrar>,
}

impl Registering {
    pub fn new(ports: &[ReservedPort]) -> Registering {
        let ports = ports.iter().filter(|it| it.name == ListenerName::Remoting);
        Registering {
            bound: ports.map(|port| port.at.ip()).collect(),
            registrar: None,
        }
    }

    pub fn cease_lead(&mut self) {
        self.registrar = None;
    }

    pub fn stop(&mut self) -> Option<StoppingRegistrar> {
        self.registrar.take().map(Registrar::stop)
    }
}

impl Reactor {
    /// Once per turn.
    pub(super) fn keep_registered(&mut self) {
        let has_name_servers = self.event_loop.lend_frontends(|event_loop| {
            let frontend = event_loop.frontends.at(Protocol::Rocketmq);
            frontend
                .and_then(as_rocketmq)
                .is_some_and(|it| it.has_name_servers())
        });
        let is_needed = has_name_servers || self.registering.registrar.is_some();
        if !is_needed || !matches!(self.phase, LeadPhase::Serving) || !self.may_serve() {
            return;
        }
        let Registering { bound, registrar } = &mut self.registering;
        if registrar.is_none() {
            let started = Registrar::start(bound.clone(), &self.waker);
            // The next turn tries again.
            if let Err(error) = &started
                && self.rejected_log.next_line(self.event_loop.now).is_some()
            {
                tracing::error!("the broker cannot register with name servers: {error}");
            }
            *registrar = started.ok();
        }
        let Some(registrar) = registrar else {
            return;
        };
        // A suspended member of a cluster is left out of the listing instead.
        match (&self.cluster, self.closures.is_suspended) {
            (Some(_), _) => registrar.confirm_lead(),
            (None, true) => registrar.withdraw(),
            (None, false) => registrar.offer(),
        }
        let session = Protocol::Rocketmq.session(0);
        let has_reports = self.event_loop.with_frontend(session, |frontend, cx| {
            let Some(frontend) = as_rocketmq(frontend) else {
                return false;
            };
            let mut has_reports = false;
            while let Some(report) = registrar.take_report() {
                frontend.registrar_reported(report, cx);
                has_reports = true;
            }
            for order in frontend.take_registrar_orders(cx) {
                registrar.order(order);
            }
            has_reports
        });
        // Answers to clients must be sent.
        self.event_loop.must_advance |= has_reports;
    }
}

fn as_rocketmq(frontend: &mut dyn Frontend) -> Option<&mut RocketmqFrontend> {
    (frontend as &mut dyn Any).downcast_mut()
}
