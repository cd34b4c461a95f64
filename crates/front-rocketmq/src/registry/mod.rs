//! A topic over several brokers: registrations at name servers, in both directions.
//!
//! - **Foreign brokers register here** ([`requests`]). They are kept in memory ([`foreign_brokers`]), and routes
//!   and lists contain them.
//! - **This broker registers with foreign name servers.** The server does that on a thread, the *registrar*. The
//!   front end gives it a [`BrokerListing`] whenever topics or nodes have changed. A [`NameServerSession`] makes
//!   one name server agree with it.
//! - Request 400 needs the queues of all brokers, so the registrar also asks for routes ([`found_routes`]).
//!
//! Caveats: nothing here is in the log. The next lead begins with an empty table, and with new connections.

mod foreign_brokers;
mod found_routes;
mod listing;
mod own_address;
mod requests;
mod round;
mod session;

use broker::id::Millis;
use gateway::frontend::Context;
use gateway::report::NameServerFault;
use remoting::body::QueueData;

use crate::RocketmqFrontend;
use crate::coordinator::RocketmqCoordinator;
use crate::settings::RocketmqSettings;
use foreign_brokers::ForeignBrokers;
use found_routes::FoundRoutes;
use listing::ListedState;

pub use listing::{BrokerListing, BrokerTables};
pub use own_address::NameServerPath;
pub use session::{NameServerHealth, NameServerSession};

/// With this field, a registration has all topics of the broker. Apache's brokers also send parts.
const ALL_TOPICS_FIELD: &str = "troikaAllTopics";

/// What the front end wants of the registrar.
pub enum RegistrarOrder {
    Register(Box<BrokerListing>),
    /// Ask a name server for the route of this topic.
    FindRoute(Box<str>),
}

/// What the registrar tells the front end.
#[derive(Debug)]
pub enum RegistrarReport {
    /// No queues if the name server does not know the topic.
    Route {
        topic: Box<str>,
        queues: Vec<QueueData>,
    },
    /// All that hold now.
    Faults(Vec<NameServerFault>),
}

#[derive(Default)]
pub(super) struct BrokerRegistry {
    pub brokers: ForeignBrokers,
    pub routes: FoundRoutes,
    pub faults: Vec<NameServerFault>,
    listed: Option<ListedState>,
    /// No refused registration is logged before this time.
    next_refusal_line: Millis,
}

impl RocketmqSettings {
    /// Whether foreign brokers or name servers are configured.
    pub fn has_foreign_peers(&self) -> bool {
        self.name_server_only || !self.allowed_brokers.is_empty() || !self.name_servers.is_empty()
    }
}

impl RocketmqCoordinator {
    pub fn take_registrar_orders(&mut self, cx: &Context<'_>) -> Vec<RegistrarOrder> {
        let listed = self.registry.listed.as_ref();
        if listed.is_none() && self.settings.name_servers.is_empty() {
            return Vec::new();
        }
        let mut orders = Vec::new();
        if !self.settings.name_server_only && !listed.is_some_and(|it| it.is_current(self, cx)) {
            self.registry.listed = Some(ListedState::of(self, cx));
            let listing = BrokerListing::of(self, cx);
            orders.push(RegistrarOrder::Register(Box::new(listing)));
        }
        let wanted = self.registry.routes.take_wanted().into_iter();
        orders.extend(wanted.map(RegistrarOrder::FindRoute));
        orders
    }

    /// Drops the brokers and routes that nobody has renewed.
    pub fn expire_registry(&mut self, now: Millis) {
        self.registry.routes.expire(now);
        let expired = self.registry.brokers.expire(now);
        self.log_dropped(expired, "its registration has expired");
    }

    pub fn log_dropped(&mut self, brokers: Vec<String>, reason: &str) {
        for broker in brokers {
            self.add_log_line(format!(
                "RocketMQ broker {broker} leaves the routes: {reason}"
            ));
        }
    }
}

impl RocketmqFrontend {
    /// Whether the server must run a registrar.
    pub fn has_name_servers(&self) -> bool {
        !self.shared.settings.name_servers.is_empty()
    }

    /// What is new for the registrar. Called once per turn while one runs.
    pub fn take_registrar_orders(&mut self, cx: &Context<'_>) -> Vec<RegistrarOrder> {
        self.shared.take_registrar_orders(cx)
    }

    pub fn registrar_reported(&mut self, report: RegistrarReport, cx: &mut Context<'_>) {
        match report {
            RegistrarReport::Faults(faults) => self.shared.registry.faults = faults,
            RegistrarReport::Route { topic, queues } => {
                self.shared.registry.routes.set(&topic, queues);
                self.continue_assignments(cx);
            }
        }
    }

    /// Answers the requests 400 whose route has arrived, or is overdue.
    pub(super) fn continue_assignments(&mut self, cx: &mut Context<'_>) {
        for waiting in self.shared.registry.routes.take_ready(cx.now) {
            self.with(waiting.responder.session, cx, |connection, scope| {
                connection.handle_again(waiting.responder, &waiting.frame, Vec::new(), scope);
            });
        }
    }
}
