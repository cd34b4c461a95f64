//! The broker in the words of ActiveMQ's management: its MBeans, as Java names managed objects.
//!
//! - [`MbeanServer`] finds them by [`object_name`], within the [`budget`] of one HTTP request.
//! - Their attributes are tables: of the [broker](broker_attributes), of
//!   [destinations](destination_attributes) and of [subscriptions](subscription_attributes), which
//!   [`subscriptions`] finds.
//! - [`operations`] are executed in the name of the user. [`taking`] is for those that move or delete
//!   messages, and [`message_data`] for those that show some.
//! - The [`job_scheduler`] has its own attributes and operations, and the [`persistence_adapter`] its attributes.
//! - [`connections`] has the connectors and their connections.

pub(super) mod attribute;
mod broker_attributes;
mod budget;
mod connections;
mod destination_attributes;
mod failure;
mod job_scheduler;
mod message_data;
mod object_name;
pub(super) mod operations;
mod persistence_adapter;
mod subscription_attributes;
mod subscriptions;
mod taking;

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use broker::counters::QueueReport;
use broker::id::{NamespaceId, QueueId};
use broker::topology::{BindingTarget, Queue, Topology, TopologyScope};
use control::lists::jms_topics;
use control::queries::{self, MEASURED_MAX, Overview, SLICE_MAX};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::{DEAD_LETTERS, SubscriptionQueue};
use gateway::guard::{AuthorizationEntry, StoredRights};
use gateway::report::{ActivemqReport, JmsUsageReport};
use openwire::{Destination, DestinationKind};
use serde_json::Value;

use super::ActivemqUser;
use attribute::{AboutAttribute, Attribute};
use budget::{LOOK_STEPS, NAME_STEPS};
use connections::{ConnectionMbean, ConnectorMbean};
use job_scheduler::{JobsById, SchedulerMbean};
use object_name::encode_value;
use persistence_adapter::StoreMbean;

pub(super) use budget::JmxBudget;
pub(super) use failure::JmxFailure;
pub(super) use object_name::{DOMAIN, ObjectName, is_match};
pub(super) use subscriptions::SubscriptionMbean;

/// The address that has JMS topics as keys.
const TOPICS: &str = "amq.topic";

pub(super) enum Mbean {
    Broker(BrokerMbean),
    Health(HealthMbean),
    Scheduler(SchedulerMbean),
    Store(StoreMbean),
    Connector(ConnectorMbean),
    Connection(ConnectionMbean),
    Destination(DestinationMbean),
    Subscription(SubscriptionMbean),
}

pub(super) struct BrokerMbean;

pub(super) struct HealthMbean;

#[derive(Clone)]
pub(super) struct DestinationMbean {
    pub kind: JmsDestinationType,
    pub name: Arc<str>,
    pub state: DestinationState,
}

#[derive(Clone)]
pub(super) enum DestinationState {
    Queue(Arc<Queue>),
    /// A topic stores nothing.
    Topic {
        published: u64,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum JmsDestinationType {
    Queue,
    TempQueue,
    Topic,
    TempTopic,
}

impl JmsDestinationType {
    pub fn is_topic(self) -> bool {
        matches!(
            self,
            JmsDestinationType::Topic | JmsDestinationType::TempTopic
        )
    }

    pub fn is_temporary(self) -> bool {
        matches!(
            self,
            JmsDestinationType::TempQueue | JmsDestinationType::TempTopic
        )
    }

    pub fn name(self) -> &'static str {
        match self {
            JmsDestinationType::Queue => "Queue",
            JmsDestinationType::TempQueue => "TempQueue",
            JmsDestinationType::Topic => "Topic",
            JmsDestinationType::TempTopic => "TempTopic",
        }
    }
}

impl DestinationMbean {
    pub fn object_name(&self, server: &MbeanServer<'_>) -> ObjectName {
        ObjectName::of_activemq(&[
            ("type", "Broker"),
            ("brokerName", &server.broker.broker_name),
            ("destinationType", self.kind.name()),
            ("destinationName", &self.name),
        ])
    }

    /// The destination as clients name it.
    pub fn openwire(&self) -> Destination {
        Destination::new(self.openwire_kind(), &*self.name)
    }

    fn openwire_kind(&self) -> DestinationKind {
        match self.kind {
            JmsDestinationType::Queue => DestinationKind::Queue,
            JmsDestinationType::TempQueue => DestinationKind::TempQueue,
            JmsDestinationType::Topic => DestinationKind::Topic,
            JmsDestinationType::TempTopic => DestinationKind::TempTopic,
        }
    }

    fn place(&self) -> DestinationName {
        let name = Arc::clone(&self.name);
        DestinationName {
            kind: self.openwire_kind(),
            name,
        }
    }

    pub fn queue(&self) -> Option<&Arc<Queue>> {
        match &self.state {
            DestinationState::Queue(queue) => Some(queue),
            DestinationState::Topic { .. } => None,
        }
    }
}

impl Mbean {
    pub fn object_name(&self, server: &MbeanServer<'_>) -> ObjectName {
        match self {
            Mbean::Broker(_) => ObjectName::of_activemq(&[
                ("type", "Broker"),
                ("brokerName", &server.broker.broker_name),
            ]),
            Mbean::Health(_) => ObjectName::of_activemq(&[
                ("type", "Broker"),
                ("brokerName", &server.broker.broker_name),
                ("service", "Health"),
            ]),
            Mbean::Scheduler(_) => job_scheduler::object_name(server),
            Mbean::Store(_) => persistence_adapter::object_name(server),
            Mbean::Connector(mbean) => mbean.object_name(server),
            Mbean::Connection(mbean) => mbean.object_name(server),
            Mbean::Destination(mbean) => mbean.object_name(server),
            Mbean::Subscription(mbean) => mbean.object_name(server),
        }
    }

    /// The Java class in ActiveMQ.
    pub fn class(&self) -> String {
        let name = match self {
            Mbean::Broker(_) => "BrokerView",
            Mbean::Health(_) => "HealthView",
            Mbean::Scheduler(_) => "JobSchedulerView",
            Mbean::Store(_) => "PersistenceAdapterView",
            Mbean::Connector(_) => "ConnectorView",
            Mbean::Connection(_) => "ConnectionView",
            Mbean::Destination(mbean) => match mbean.kind {
                JmsDestinationType::Queue | JmsDestinationType::TempQueue => "QueueView",
                JmsDestinationType::Topic | JmsDestinationType::TempTopic => "TopicView",
            },
            Mbean::Subscription(mbean) => match &mbean.durable {
                Some(_) => "DurableSubscriptionView",
                None => "SubscriptionView",
            },
        };
        format!("org.apache.activemq.broker.jmx.{name}")
    }

    pub fn description(&self) -> &'static str {
        match self {
            Mbean::Broker(_) => "The broker",
            Mbean::Health(_) => "The health of the broker",
            Mbean::Scheduler(_) => "The scheduled messages of JMS and STOMP clients",
            Mbean::Store(_) => "The store",
            Mbean::Connector(_) => "A listener",
            Mbean::Connection(_) => "A connection",
            Mbean::Destination(_) => "A queue or topic",
            Mbean::Subscription(_) => "A consumer",
        }
    }

    pub fn attributes(&self) -> Vec<&'static AboutAttribute> {
        fn rows<T: 'static>(
            table: impl IntoIterator<Item = &'static Attribute<T>>,
        ) -> Vec<&'static AboutAttribute> {
            table
                .into_iter()
                .map(|attribute| &attribute.about)
                .collect()
        }
        match self {
            Mbean::Broker(_) => rows(&broker_attributes::BROKER),
            Mbean::Health(_) => rows(&broker_attributes::HEALTH),
            Mbean::Scheduler(_) => rows(&job_scheduler::ATTRIBUTES),
            Mbean::Store(_) => rows(&persistence_adapter::ATTRIBUTES),
            Mbean::Connector(_) => rows(&connections::CONNECTOR),
            Mbean::Connection(_) => rows(&connections::CONNECTION),
            Mbean::Destination(mbean) => rows(destination_attributes::of(mbean)),
            Mbean::Subscription(_) => rows(&subscription_attributes::ALL),
        }
    }

    /// The names of the attributes that the user may read.
    pub fn readable_attributes(&self, server: &MbeanServer<'_>) -> Vec<&'static str> {
        let attributes = self.attributes().into_iter();
        let readable = attributes.filter(|it| server.has(it) && server.may_read(it));
        let names = readable.map(|attribute| attribute.name);
        names.filter(|name| self.is_exposed(name, server)).collect()
    }

    fn is_exposed(&self, attribute: &str, server: &MbeanServer<'_>) -> bool {
        let policy = &server.user.node.jolokia;
        !server.obeys_policy || policy.may_read(attribute, || self.object_name(server))
    }

    /// Reads one attribute.
    pub fn read(&self, name: &str, server: &MbeanServer<'_>) -> Result<Value, JmxFailure> {
        fn read<T: 'static>(
            table: impl IntoIterator<Item = &'static Attribute<T>>,
            mbean: &T,
            name: &str,
            server: &MbeanServer<'_>,
        ) -> Result<Value, JmxFailure> {
            let found = table
                .into_iter()
                .find(|attribute| attribute.about.name == name);
            let found = found.filter(|attribute| server.has(&attribute.about));
            let found = found.ok_or_else(|| JmxFailure::no_attribute(name))?;
            if !server.may_read(&found.about) {
                let user = &server.user.login.name;
                let text = format!("user \"{user}\" needs the tag \"monitoring\" to read {name}");
                return Err(JmxFailure::forbidden(text));
            }
            server.budget.spend(LOOK_STEPS)?;
            let value = (found.value)(mbean, server)?;
            let names = value.as_array().map_or(0, Vec::len);
            server.budget.note(names * NAME_STEPS);
            Ok(value)
        }
        if !self.is_exposed(name, server) {
            let mbean = self.object_name(server).canonical();
            return Err(JmxFailure::forbidden(format!(
                "Reading attribute {name} is forbidden for MBean {mbean}"
            )));
        }
        match self {
            Mbean::Broker(mbean) => read(&broker_attributes::BROKER, mbean, name, server),
            Mbean::Health(mbean) => read(&broker_attributes::HEALTH, mbean, name, server),
            Mbean::Scheduler(mbean) => read(&job_scheduler::ATTRIBUTES, mbean, name, server),
            Mbean::Store(mbean) => read(&persistence_adapter::ATTRIBUTES, mbean, name, server),
            Mbean::Connector(mbean) => read(&connections::CONNECTOR, mbean, name, server),
            Mbean::Connection(mbean) => read(&connections::CONNECTION, mbean, name, server),
            Mbean::Destination(mbean) => {
                read(destination_attributes::of(mbean), mbean, name, server)
            }
            Mbean::Subscription(mbean) => read(&subscription_attributes::ALL, mbean, name, server),
        }
    }
}

/// Finds MBeans, and keeps what is needed to read them. It does not see later changes.
pub(super) struct MbeanServer<'r> {
    pub user: &'r ActivemqUser,
    pub topology: Topology,
    /// The virtual host of the user.
    pub namespace: NamespaceId,
    pub broker: ActivemqReport,
    /// Of the messages in memory.
    pub held_bytes: u64,
    /// Jolokia's policy may hide attributes.
    pub obeys_policy: bool,
    budget: &'r JmxBudget,
    overview: OnceCell<Overview>,
    topics: OnceCell<Vec<DestinationMbean>>,
    temporary_topics: OnceCell<Vec<DestinationMbean>>,
    dead_letter_queues: OnceCell<BTreeSet<Arc<str>>>,
    subscriptions: OnceCell<Vec<SubscriptionMbean>>,
    connections: OnceCell<Vec<ConnectionMbean>>,
    jobs: OnceCell<Option<JobsById>>,
    /// `None` for queues that were deleted meanwhile.
    reports: RefCell<HashMap<QueueId, Option<QueueReport>>>,
    usages: RefCell<HashMap<DestinationName, JmsUsageReport>>,
    /// Destinations that a request has found, and that are not measured yet.
    unmeasured: RefCell<BTreeSet<DestinationName>>,
}

/// Returns the value of the cell, which is made on first use.
fn once<T>(
    cell: &OnceCell<T>,
    make: impl FnOnce() -> Result<T, JmxFailure>,
) -> Result<&T, JmxFailure> {
    if let Some(known) = cell.get() {
        return Ok(known);
    }
    let made = make()?;
    Ok(cell.get_or_init(|| made))
}

impl<'r> MbeanServer<'r> {
    /// # Errors
    /// The user may not see what OpenWire clients use.
    pub fn open(
        user: &'r ActivemqUser,
        budget: &'r JmxBudget,
    ) -> Result<MbeanServer<'r>, JmxFailure> {
        let handle = &user.node.control.handle;
        let topology = handle.topology()?;
        let namespace = super::namespace_of(&user.login, &user.node, &topology)?;
        let is_admitted = |namespace: &NamespaceId| {
            let may_enter = || user.login.rights(topology.scope(*namespace)).is_admitted();
            user.login.is_administrator() || user.login.is_management() && may_enter()
        };
        let Some(namespace) = namespace.filter(is_admitted) else {
            let (name, hint) = (&user.login.name, user.login.identity.home_hint(&topology));
            let text = format!(
                "user \"{name}\" needs the tag \"management\" and access to the virtual host of \
                 ActiveMQ's clients; {hint}"
            );
            return Err(JmxFailure::forbidden(text));
        };
        let (broker, held_bytes) = queries::activemq_report_in(handle, namespace)?;
        Ok(MbeanServer {
            user,
            topology,
            namespace,
            broker,
            held_bytes,
            obeys_policy: true,
            budget,
            overview: OnceCell::new(),
            topics: OnceCell::new(),
            temporary_topics: OnceCell::new(),
            dead_letter_queues: OnceCell::new(),
            subscriptions: OnceCell::new(),
            jobs: OnceCell::new(),
            connections: OnceCell::new(),
            reports: RefCell::default(),
            usages: RefCell::default(),
            unmeasured: RefCell::default(),
        })
    }

    fn has(&self, attribute: &AboutAttribute) -> bool {
        !attribute.needs_statistics || self.broker.has_statistics_plugin
    }

    fn may_read(&self, attribute: &AboutAttribute) -> bool {
        !attribute.needs_monitoring || self.user.login.is_monitoring()
    }

    pub fn rights(&self) -> (StoredRights<'_>, Option<&Arc<[AuthorizationEntry]>>) {
        let rights = self.user.login.rights(self.scope());
        // As on its OpenWire connections, ActiveMQ's authorization does not apply to an administrator.
        let entries = self.broker.authorization.as_ref();
        let entries = entries.filter(|_| !rights.is_administrator());
        (rights, entries)
    }

    pub fn scope(&self) -> TopologyScope<'_> {
        self.topology.scope(self.namespace)
    }

    pub fn overview(&self) -> Result<&Overview, JmxFailure> {
        let handle = &self.user.node.control.handle;
        once(&self.overview, || Ok(handle.ask(queries::overview)?))
    }

    /// Queues that clients have named, without those behind topic subscriptions.
    pub fn queues(&self) -> impl Iterator<Item = DestinationMbean> + '_ {
        self.budget.note(self.topology.queue_count() * LOOK_STEPS);
        self.scope().queues().filter_map(queue_mbean)
    }

    /// Topics that were used since the start, and those of durable subscriptions.
    pub fn topics(&self) -> Result<&[DestinationMbean], JmxFailure> {
        let load = || -> Result<_, JmxFailure> {
            let mut published: BTreeMap<Arc<str>, u64> = BTreeMap::new();
            for queue in self.scope().queues() {
                let queue_of = SubscriptionQueue::of(&queue.spec.name);
                if let Some(SubscriptionQueue::Durable { .. }) = queue_of {
                    let topics = self.topics_of(queue.id).into_iter();
                    published.extend(topics.map(|topic| (Arc::from(topic), 0)));
                }
            }
            let handle = &self.user.node.control.handle;
            let used = jms_topics(handle, self.namespace)?.into_iter();
            published.extend(used.map(|topic| (Arc::from(topic.name), topic.published)));
            let topic = |(name, published)| DestinationMbean {
                kind: JmsDestinationType::Topic,
                name,
                state: DestinationState::Topic { published },
            };
            self.budget.note(published.len() * NAME_STEPS);
            Ok(published.into_iter().map(topic).collect())
        };
        let topics = once(&self.topics, load)?;
        self.budget.spend(topics.len() * LOOK_STEPS)?;
        Ok(topics)
    }

    /// Each is an address that belongs to a connection.
    pub fn temporary_topics(&self) -> Result<&[DestinationMbean], JmxFailure> {
        let load = || -> Result<_, JmxFailure> {
            self.budget
                .spend(self.topology.address_count() * LOOK_STEPS)?;
            let owned = self
                .scope()
                .addresses()
                .filter(|it| it.spec.owner.is_some());
            let mut topics = Vec::new();
            for slice in Vec::from_iter(owned).chunks(SLICE_MAX) {
                let ids = slice.iter().map(|it| it.id).collect();
                let counters = queries::address_counters(&self.user.node.control.handle, ids)?;
                let counted = slice.iter().zip(counters);
                topics.extend(counted.map(|(address, counters)| DestinationMbean {
                    kind: JmsDestinationType::TempTopic,
                    name: Arc::clone(&address.spec.name),
                    state: DestinationState::Topic {
                        published: counters.published,
                    },
                }));
            }
            Ok(topics)
        };
        let topics = once(&self.temporary_topics, load)?;
        self.budget.spend(topics.len() * LOOK_STEPS)?;
        Ok(topics)
    }

    /// Whether the dead letters of a queue or subscription go to the queue with this name.
    pub fn takes_dead_letters(&self, name: &str) -> bool {
        let targets = self.dead_letter_queues.get_or_init(|| {
            self.budget.note(self.topology.queue_count() * LOOK_STEPS);
            let target = |queue: &Arc<Queue>| {
                let dead_letter = queue.spec.effective_options().dead_letter.clone()?;
                dead_letter.key.filter(|_| dead_letter.address.is_empty())
            };
            self.scope().queues().filter_map(target).collect()
        });
        name == DEAD_LETTERS || targets.contains(name)
    }

    /// The topics of a subscription, in ActiveMQ's form.
    pub fn topics_of(&self, queue: QueueId) -> Vec<String> {
        let topics = self.scope().address(TOPICS).map(|address| address.id);
        let bindings = self.topology.bindings_to(BindingTarget::Queue(queue));
        let keys = bindings
            .iter()
            .filter(|binding| Some(binding.spec.source) == topics)
            .map(|binding| binding.spec.key.replace('#', ">"));
        keys.collect()
    }

    pub fn subscriptions(&self) -> Result<&[SubscriptionMbean], JmxFailure> {
        let load =
            || subscriptions::all(self).inspect(|all| self.budget.note(all.len() * NAME_STEPS));
        let all = once(&self.subscriptions, load)?;
        // Each destination compares its name with all of them.
        self.budget.spend(all.len())?;
        Ok(all)
    }

    pub fn connections(&self) -> Result<&[ConnectionMbean], JmxFailure> {
        let load =
            || connections::all(self).inspect(|all| self.budget.note(all.len() * LOOK_STEPS));
        Ok(once(&self.connections, load)?)
    }

    /// Measures the destination on first use, together with some others that the request has found.
    pub fn usage(&self, mbean: &DestinationMbean) -> Result<JmsUsageReport, JmxFailure> {
        let (place, mut usages) = (mbean.place(), self.usages.borrow_mut());
        if !usages.contains_key(&place) {
            let mut others = self.unmeasured.borrow_mut();
            others.remove(&place);
            let mut places = vec![place.clone()];
            places.extend(std::iter::from_fn(|| others.pop_first()).take(MEASURED_MAX - 1));
            let handle = &self.user.node.control.handle;
            let found = queries::jms_usage_reports(handle, self.namespace, places.clone())?;
            let queues: usize = found.iter().map(|it| it.queues).sum();
            self.budget.spend(queues * LOOK_STEPS)?;
            usages.extend(places.into_iter().zip(found));
        }
        let usage = usages.get(&place).copied();
        usage.ok_or_else(|| JmxFailure::no_mbean("the virtual host was deleted"))
    }

    /// Asks for the counters of several queues at once.
    pub fn load_reports(&self, queues: &[QueueId]) -> Result<(), JmxFailure> {
        let mut reports = self.reports.borrow_mut();
        let missing = queues.iter().filter(|id| !reports.contains_key(id));
        let missing: Vec<_> = missing.copied().collect();
        for slice in missing.chunks(SLICE_MAX) {
            let handle = &self.user.node.control.handle;
            let found = queries::queue_reports(handle, slice.to_vec())?;
            reports.extend(slice.iter().copied().zip(found));
        }
        Ok(())
    }

    pub fn report(&self, queue: QueueId) -> Result<QueueReport, JmxFailure> {
        self.load_reports(&[queue])?;
        let report = self.reports.borrow()[&queue];
        report.ok_or_else(|| JmxFailure::no_mbean("the queue was deleted"))
    }

    /// Asks for the counters of all these MBeans at once.
    pub fn load_reports_of(&self, mbeans: &[Mbean]) -> Result<(), JmxFailure> {
        let queue = |mbean: &Mbean| match mbean {
            Mbean::Destination(mbean) => mbean.queue().map(|queue| queue.id),
            Mbean::Subscription(mbean) => mbean.own_queue,
            Mbean::Broker(_)
            | Mbean::Health(_)
            | Mbean::Scheduler(_)
            | Mbean::Store(_)
            | Mbean::Connector(_)
            | Mbean::Connection(_) => None,
        };
        for mbean in mbeans {
            if let Mbean::Destination(mbean) = mbean {
                self.unmeasured.borrow_mut().insert(mbean.place());
            }
        }
        let queues: Vec<QueueId> = mbeans.iter().filter_map(queue).collect();
        self.load_reports(&queues)
    }

    pub fn connectors_and_connections(&self) -> Result<Vec<Mbean>, JmxFailure> {
        let found = self.connections()?.iter().cloned().map(Mbean::Connection);
        let all = Vec::from_iter(connections::connectors(self).chain(found));
        self.budget.spend(all.len() * NAME_STEPS)?;
        Ok(all)
    }

    /// In a stable order, without connectors and connections.
    pub fn all(&self) -> Result<Vec<Mbean>, JmxFailure> {
        let mut all = single_mbeans();
        all.extend(self.queues().map(Mbean::Destination));
        all.extend(self.topics()?.iter().cloned().map(Mbean::Destination));
        let temporary = self.temporary_topics()?.iter().cloned();
        all.extend(temporary.map(Mbean::Destination));
        let subscriptions = self.subscriptions()?.iter().cloned();
        all.extend(subscriptions.map(Mbean::Subscription));
        self.budget.spend(all.len() * NAME_STEPS)?;
        Ok(all)
    }

    /// The MBeans that could have this name, which is no pattern.
    fn candidates(&self, wanted: &ObjectName) -> Result<Vec<Mbean>, JmxFailure> {
        let Some(name) = wanted.property("destinationName") else {
            return Ok(single_mbeans());
        };
        if wanted.property("endpoint").is_some() {
            let all = self.subscriptions()?;
            self.budget.spend(all.len() * LOOK_STEPS)?;
            let named = all
                .iter()
                .filter(|one| encode_value(&one.destination) == name);
            return Ok(named.cloned().map(Mbean::Subscription).collect());
        }
        // `find_queue` finds every queue whose name is not encoded.
        if wanted.property("destinationType") == Some("Queue") && !name.contains(['_', '&']) {
            return Ok(Vec::new());
        }
        let topics = match wanted.property("destinationType") {
            Some("TempTopic") => self.temporary_topics()?,
            Some(_) | None => self.topics()?,
        };
        let all = self.queues().chain(topics.iter().cloned());
        let named = all.filter(|one| encode_value(&one.name) == name);
        Ok(named.map(Mbean::Destination).collect())
    }

    /// The MBeans with this name, or those that match this pattern.
    pub fn find(&self, wanted: &ObjectName) -> Result<Vec<Mbean>, JmxFailure> {
        if let Some(queue) = self.find_queue(wanted) {
            return Ok(vec![Mbean::Destination(queue)]);
        }
        let mut all = match wanted.is_pattern() {
            true => self.all()?,
            false => self.candidates(wanted)?,
        };
        // Most requests are for destinations, and need no list of connections.
        if wanted
            .property("destinationType")
            .or(wanted.property("destinationName"))
            .is_none()
            && (wanted.is_pattern() || wanted.property("connector").is_some())
        {
            all.extend(self.connectors_and_connections()?);
        }
        self.budget
            .spend(all.len() * (NAME_STEPS + wanted.matching_steps()))?;
        all.retain(|mbean| wanted.matches(&mbean.object_name(self)));
        Ok(all)
    }

    /// Finds a queue by its name without a look at all others. Autoscalers ask for one often.
    fn find_queue(&self, wanted: &ObjectName) -> Option<DestinationMbean> {
        let name = wanted.property("destinationName")?;
        let mbean = queue_mbean(self.scope().queue(name)?)?;
        let is_it = !wanted.is_pattern() && wanted.matches(&mbean.object_name(self));
        (is_it && encode_value(name) == name).then_some(mbean)
    }
}

/// Those that a broker has once.
fn single_mbeans() -> Vec<Mbean> {
    vec![
        Mbean::Broker(BrokerMbean),
        Mbean::Health(HealthMbean),
        Mbean::Scheduler(SchedulerMbean),
        Mbean::Store(StoreMbean),
    ]
}

fn queue_mbean(queue: &Arc<Queue>) -> Option<DestinationMbean> {
    let name = &queue.spec.name;
    if name.is_empty() || SubscriptionQueue::of(name).is_some() {
        return None;
    }
    Some(DestinationMbean {
        kind: match queue.spec.owner {
            None => JmsDestinationType::Queue,
            Some(_) => JmsDestinationType::TempQueue,
        },
        name: Arc::clone(name),
        state: DestinationState::Queue(Arc::clone(queue)),
    })
}
