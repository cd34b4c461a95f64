//! The front end of all bridges. It passes each call to the link that owns the session.

use broker::event::Event;
use broker::hold::Hold;
use broker::id::{Millis, NamespaceId, SessionId};
use broker::topology::TopologyFact;
use gateway::bridges::{
    DisabledBridges, LinkId, LinkKind, LinkOrder, LinkState, LinkStatus, OrderOutcome, PeerTest,
    SourceReport,
};
use gateway::clock::Clocks;
use gateway::dial::DialFailure;
use gateway::frontend::{Alarms, Context, Frontend, FrontendHooks, Peer};
use gateway::operated::{OperatedBridges, OperatedFrontend};

use crate::end::{LinkFault, Side};
use crate::federation::Federation;
use crate::links::BridgeLinks;
use crate::peer_test::PeerTestPlan;
use crate::replies::ReplyBridges;
use crate::shovel::{Shovels, StaticShovels};
use crate::subscribers::SubscriberLinks;

pub struct BridgeFrontend {
    phase: FrontendPhase,
    links: BridgeLinks,
    shovels: Shovels,
    static_shovels: StaticShovels,
    federation: Federation,
    replies: ReplyBridges,
    subscribers: SubscriberLinks,
    tests_begun: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FrontendPhase {
    /// The first tick reads the definitions.
    New,
    Running,
    Stopped,
}

impl BridgeFrontend {
    /// `message_bytes_max` limits the bodies that remote sources take.
    pub fn new(message_bytes_max: u64) -> BridgeFrontend {
        let mut links = BridgeLinks::default();
        links.shared.message_bytes_max = message_bytes_max;
        BridgeFrontend {
            phase: FrontendPhase::New,
            shovels: Shovels::new(&mut links),
            static_shovels: StaticShovels::default(),
            federation: Federation::new(&mut links),
            replies: ReplyBridges::new(links.shared.new_session()),
            links,
            subscribers: SubscriberLinks::default(),
            tests_begun: 0,
        }
    }

    /// Adds shovels that are settings, each as its name and the JSON text of its definition.
    pub fn with_static_shovels<'a>(
        mut self,
        shovels: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> BridgeFrontend {
        for (name, definition) in shovels {
            self.static_shovels.define(name, definition);
        }
        self
    }

    fn lost(&mut self, session: SessionId, fault: LinkFault, cx: &mut Context<'_>) {
        self.links.call(session, cx, |end, cx| {
            cx.close(session);
            end.lost(session, fault, cx)
        });
    }
}

impl FrontendHooks for BridgeFrontend {
    fn dial_failed(&mut self, session: SessionId, failure: DialFailure, cx: &mut Context<'_>) {
        self.lost(session, LinkFault::new(failure.reason), cx);
    }
}

impl Frontend for BridgeFrontend {
    fn opened(&mut self, session: SessionId, _: Peer, cx: &mut Context<'_>) {
        (self.links).call(session, cx, |end, cx| end.opened(session, cx));
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        let consumed = (self.links).call(session, cx, |end, cx| end.received(session, bytes, cx));
        consumed.unwrap_or(bytes.len())
    }

    fn event(&mut self, event: Event, cx: &mut Context<'_>) {
        match event.session() {
            Some(session) if session == self.shovels.session() => {
                self.shovels.event(&event, &mut self.links, cx);
            }
            Some(session) if session == self.shovels.shared.session => {
                self.shovels.shared.event(event);
            }
            Some(session) if self.federation.owns(session) => {
                self.federation.event(&event, &mut self.links, cx);
            }
            Some(session) => {
                self.links.call(session, cx, |end, cx| end.event(event, cx));
            }
            None => {}
        }
    }

    fn topology_changed(&mut self, fact: &TopologyFact, cx: &mut Context<'_>) {
        if self.phase == FrontendPhase::Running {
            self.shovels.topology_changed(fact, &mut self.links, cx);
            self.static_shovels.topology_changed(fact, &mut self.links);
            self.federation.topology_changed(fact, &mut self.links);
            self.replies.topology_changed(fact, &mut self.links, cx);
            self.subscribers
                .topology_changed(fact, &mut self.links, cx.topology);
            if Hold::is_released_by(fact) {
                self.links.touch_all();
            }
        }
    }

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        let reason = cx.connections.core().loss_reason(session);
        let fault = LinkFault::new(reason.unwrap_or("the peer has closed the connection"));
        self.lost(session, fault, cx);
    }

    fn tick(&mut self, cx: &mut Context<'_>) {
        if self.phase == FrontendPhase::New {
            self.phase = FrontendPhase::Running;
            self.shovels.start(&mut self.links, cx);
            self.static_shovels.start(&mut self.links, cx.topology);
            self.federation.start(cx.topology);
            self.subscribers.start(&mut self.links, cx.topology);
            self.replies.start(&mut self.links, cx);
        }
        self.shovels.tick(&mut self.links, cx);
        self.federation.tick(cx.steady_now());
        self.links.tick(cx.steady_now());
    }

    fn deadline(&self, clocks: Clocks) -> Option<Millis> {
        match self.phase {
            FrontendPhase::New => Some(Millis(0)),
            FrontendPhase::Running => {
                let deadlines = [
                    self.links.deadline(),
                    self.federation.deadline(),
                    self.replies.deadline(&self.links),
                ];
                let deadlines = deadlines.into_iter().flatten();
                let steady = deadlines.chain(self.shovels.shared.deadline()).min();
                clocks.earliest(steady, self.shovels.deadline())
            }
            FrontendPhase::Stopped => None,
        }
    }

    fn finish(&mut self, cx: &mut Context<'_>) {
        if self.phase == FrontendPhase::Running {
            self.federation.finish(&mut self.links, cx);
            self.replies.finish(&mut self.links, cx);
            self.shovels.shared.finish(&mut self.links, cx);
        }
        self.links.finish(cx);
        self.shovels.finish(&mut self.links, cx);
    }

    fn alarms_changed(&mut self, alarms: Alarms, _: &mut Context<'_>) {
        self.links.alarms_changed(alarms);
    }

    fn rate_granted(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.links.call(session, cx, |_, _| Ok(()));
    }

    fn stopping(&mut self, cx: &mut Context<'_>) {
        self.phase = FrontendPhase::Stopped;
        self.links.stopping(cx);
    }

    fn take_log_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.links.shared.log_lines)
    }
}

impl OperatedBridges for BridgeFrontend {
    fn begin_test(&mut self, test: PeerTest) -> LinkId {
        self.tests_begun += 1;
        // The link of a shovel has no name of its own.
        let id = LinkId {
            kind: LinkKind::Shovel,
            namespace: NamespaceId::DEFAULT,
            bridge: "".into(),
            link: self.tests_begun.to_string().into(),
        };
        let plan = PeerTestPlan(test);
        (self.links).add(id.clone(), plan.options(), Box::new(plan));
        id
    }

    fn test_result(&self, test: &LinkId) -> Option<Result<(), String>> {
        let status = self.links.status(test)?;
        match status.state {
            LinkState::Starting | LinkState::Paused => None,
            LinkState::Running | LinkState::Blocked => Some(Ok(())),
            LinkState::Retrying | LinkState::Stopped => {
                let reason = status.reason.unwrap_or_default();
                let side = format!("{}: ", Side::Target);
                Some(Err(reason.strip_prefix(&side).unwrap_or(&reason).into()))
            }
        }
    }

    fn end_test(&mut self, test: &LinkId) {
        self.links.remove(test);
    }

    fn report_source(&mut self, namespace: NamespaceId, report: &SourceReport, cx: &Context<'_>) {
        self.subscribers
            .report(namespace, report.fault.as_deref(), &mut self.links);
        for shovel in &report.polled {
            let id = LinkId {
                kind: LinkKind::Shovel,
                namespace,
                bridge: shovel.as_str().into(),
                link: Default::default(),
            };
            self.shovels.shared.polled_at_source(&id, cx.steady_now());
        }
    }

    fn set_disabled(&mut self, disabled: DisabledBridges) {
        if std::mem::replace(&mut self.links.shared.disabled, disabled) != disabled {
            self.links.touch_all();
        }
    }
}

impl OperatedFrontend for BridgeFrontend {
    fn bridge_of(&self, session: SessionId) -> Option<&str> {
        self.links.owner_of(session).map(|id| &*id.bridge)
    }

    fn as_bridges(&mut self) -> Option<&mut dyn OperatedBridges> {
        Some(self)
    }

    fn link_reports(&self, last: Option<&LinkId>, count_max: usize) -> Vec<LinkStatus> {
        self.links.reports(last, count_max)
    }

    fn order_link(&mut self, id: &LinkId, order: LinkOrder, _: &mut Context<'_>) -> OrderOutcome {
        self.links.order(id, order)
    }
}
