//! The steps of one seed.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use mqtt::{MqttConnect, MqttVersion};
use serde_json::{Value, json};

use super::judge::{JudgedStep, Party, RightsJudge, RightsRule, Testimony};
use super::model::ModelUser;
use super::observation::{self, Observation};
use super::outside::{self, RightsOrigin};
use super::setup::{PlantedRight, SetupClients, configuration};
use crate::attempt::{Attempt, MAIN_VHOST, Named, Nature, OTHER_VHOST, RightTo, TOPICS};
use crate::chance::{Chance, DESTINATIONS, FEDERATED_QUEUE, SECRET_MARK, STREAMS};
use crate::clients::amqp::{AmqpActor, REQUESTS};
use crate::clients::management::publication;
use crate::clients::mqtt::MqttActor;
use crate::clients::{self, RandomClient};
use crate::interface::Interface;
use crate::shape::Shape;
use crate::tested_server::{OPERATOR, TestedServer};

/// Prints every step.
const STORY_VARIABLE: &str = "TROIKA_STORY";
const USERS: [&str; 3] = ["ann", "bob", "cat"];
/// The numbers of the users who can become tenants, with their homes.
const TENANTS: [(usize, &str); 2] = [(2, MAIN_VHOST), (3, OTHER_VHOST)];

/// How often an interface is drawn, by the number of its kinds of requests.
fn weight(interface: Interface) -> usize {
    match interface {
        Interface::Openwire | Interface::Amqp10 => 6,
        Interface::Mqtt | Interface::Stream | Interface::Remoting => 4,
        Interface::Amqp | Interface::Stomp => 3,
        Interface::Management => 2,
        Interface::WebStomp | Interface::Grpc | Interface::ActivemqApi => 1,
    }
}

fn weighted(interfaces: &[Interface]) -> Vec<Interface> {
    Vec::from_iter(interfaces.iter().flat_map(|it| vec![*it; weight(*it)]))
}

/// A step, without what differs between two runs of a seed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StepOutline {
    pub user: &'static str,
    pub interface: Interface,
    pub kind: &'static str,
    pub is_accepted: bool,
}

struct ConnectedClient {
    client: Box<dyn RandomClient>,
    party: Party,
}

pub struct RightsRun {
    clients: Vec<ConnectedClient>,
    setup: SetupClients,
    /// A federated queue takes messages only while it has a consumer.
    federated: AmqpActor,
    server: TestedServer,
    chance: Chance,
    fault: Option<PlantedRight>,
    /// Each as often as it is drawn.
    interfaces: Vec<Interface>,
    /// The operator is the first.
    users: Vec<Rc<ModelUser>>,
    /// The numbers of the users who act, and of those whose rights change.
    actors: (&'static [usize], &'static [usize]),
    state: Rc<Observation>,
    steps: usize,
    pub judge: RightsJudge,
    pub story: Vec<StepOutline>,
    /// The rights that were checked before a backend was asked for them.
    pub unrehearsed: Vec<String>,
    /// The first of each rule, interface and kind of request.
    pub violations: BTreeMap<(RightsRule, Interface, &'static str), String>,
}

impl RightsRun {
    pub fn begin(seed: u64, shape: Shape, fault: Option<PlantedRight>) -> RightsRun {
        RightsRun::begin_with(seed, shape, fault, None)
    }

    /// A run whose steps are the same for each origin. Rights do not change in it.
    pub fn begin_comparable(
        seed: u64,
        origin: RightsOrigin,
        interfaces: &[Interface],
    ) -> RightsRun {
        let mut run = RightsRun::begin_with(seed, Shape::draw(seed), None, Some(origin));
        (run.interfaces, run.actors.1) = (weighted(interfaces), &[]);
        run.chance.has_bridges = false;
        run.chance.has_own_user_ids = false;
        run.judge.has_namesakes = origin != RightsOrigin::Stored;
        run
    }

    fn begin_with(
        seed: u64,
        shape: Shape,
        fault: Option<PlantedRight>,
        origin: Option<RightsOrigin>,
    ) -> RightsRun {
        let mut chance = Chance::new(seed);
        let has_entries = seed % 3 == 2;
        let mut users =
            Vec::from(USERS.map(|name| ModelUser::random(name, has_entries, &mut chance)));
        users[0].tag = "policymaker";
        users.push(ModelUser {
            entries: users[0].entries,
            ..ModelUser::without_rights("nobody")
        });
        if origin.is_some() {
            users = users.into_iter().map(ModelUser::for_backends).collect();
        }
        let outside = origin.filter(|origin| *origin != RightsOrigin::Stored);
        let stored = Vec::from_iter(users.iter().map(|user| match outside {
            Some(_) => ModelUser {
                name: user.name,
                entries: user.entries,
                ..ModelUser::operator()
            },
            None => user.clone(),
        }));
        let server = TestedServer::start(shape, &configuration(&stored, fault)).through_follower();
        let mut setup = SetupClients::open(&server);
        setup.furnish(&server);
        stored.iter().for_each(|user| setup.set_rights(user, fault));
        if let Some(origin) = outside {
            outside::install(&server, &users, origin);
        }
        users.insert(0, ModelUser::operator());
        let mut run = RightsRun {
            clients: Vec::new(),
            setup,
            federated: AmqpActor::open(&server, OPERATOR, MAIN_VHOST),
            server,
            chance,
            fault,
            interfaces: weighted(&Interface::all()),
            users: users.into_iter().map(Rc::new).collect(),
            actors: (&[0, 1, 2, 3, 4], &[1, 2, 3]),
            state: Rc::default(),
            steps: 0,
            judge: RightsJudge::default(),
            story: Vec::new(),
            unrehearsed: Vec::new(),
            violations: BTreeMap::new(),
        };
        run.consume_federated_queue();
        run.fill_queues();
        run
    }

    fn consume_federated_queue(&mut self) {
        let consume = amqp::client::consume(FEDERATED_QUEUE, "");
        let is_accepted = self.federated.ask(REQUESTS, consume);
        self.conclude_for_operator(Attempt::new("set up", (), is_accepted));
    }

    /// Stops the server and starts it again. What outlasts that meets other rights.
    pub fn restart(&mut self) {
        self.judge.keep_wills();
        self.server.restart();
        self.setup = SetupClients::open(&self.server);
        self.federated = AmqpActor::open(&self.server, OPERATOR, MAIN_VHOST);
        self.clients
            .iter_mut()
            .for_each(|it| it.client.wire().close());
        self.users
            .iter()
            .for_each(|it| self.judge.follow_rights(it));
        // CONNACK follows the wills that are published at the start.
        let connect = MqttConnect::new(MqttVersion::V5, "first");
        let mut first = MqttActor::open(&self.server, OPERATOR, MAIN_VHOST, connect);
        first.wire().close();
        self.server.settle(|| false);
        // Counters begin again, so the judge learns only of new objects, and of the jobs that are left.
        let mut kept = Observation::take(&self.server);
        let known = &self.state.holders;
        (kept.holders).retain(|id, new| known.get(id).is_some_and(|old| old.named == new.named));
        kept.delayed_messages = u64::MAX;
        self.state = Rc::new(kept);
        self.conclude_for_operator(Attempt::new("restart", (), true));
        self.consume_federated_queue();
        (0..3).for_each(|_| self.change_rights());
    }

    fn fill_queues(&mut self) {
        for vhost in [MAIN_VHOST, OTHER_VHOST] {
            for queue in DESTINATIONS[..4].iter().chain(&STREAMS[..3]) {
                self.publish(vhost, "", queue);
            }
        }
    }

    pub fn disconnect_all(&mut self) {
        self.clients
            .iter_mut()
            .for_each(|it| it.client.wire().close());
        self.conclude_for_operator(Attempt::new("disconnect all", (), true));
    }

    /// Goes on with a fault and with new connections, and forgets all violations.
    pub fn plant(&mut self, fault: PlantedRight, interfaces: &[Interface]) {
        (self.fault, self.interfaces) = (Some(fault), weighted(interfaces));
        // Fewer users find it sooner. The one without rights meets every planted pattern.
        self.actors = match fault {
            // A binding also needs the right to read.
            PlantedRight::Everywhere(RightTo::Write) => (&[1, 1, 1, 4], &[1]),
            PlantedRight::Everywhere(_) | PlantedRight::OtherVhost => (&[0, 4, 4, 4], &[1]),
            _ => (&[0, 1, 1, 1, 1], &[1]),
        };
        self.disconnect_all();
        for user in &self.users[1..] {
            self.setup.set_rights(user, self.fault);
        }
        self.conclude_for_operator(Attempt::new("plant", fault, true));
        self.violations.clear();
    }

    fn publish(&mut self, vhost: &'static str, exchange: &str, key: &str) {
        let (body, segment) = (self.chance.body(), vhost.replace('/', "%2F"));
        let shown = if exchange.is_empty() {
            "amq.default"
        } else {
            exchange
        };
        let path = format!("/exchanges/{segment}/{shown}/publish");
        self.setup
            .api
            .must("POST", &path, &publication(key, &body, json!({})));
        let attempt = Attempt::new("fill", key, true).within(vhost);
        self.conclude_for_operator(attempt.sends(body, vec![Named::keyed(exchange, key)]));
    }

    pub fn step(&mut self) {
        if self.chance.one_in(60) && !self.actors.1.is_empty() {
            return self.change_rights();
        }
        let user = Rc::clone(&self.users[self.chance.pick(self.actors.0)]);
        let interface = self.chance.pick(&self.interfaces);
        self.step_of(user, interface);
    }

    /// The first user gets all permissions.
    pub fn widen_rights(&mut self) {
        let ModelUser {
            name, tag, entries, ..
        } = *self.users[1];
        self.set_rights(
            1,
            ModelUser {
                name,
                tag,
                entries,
                ..ModelUser::operator()
            },
        );
    }

    /// The first user gets all permissions, and a topic permission that a wildcard passes.
    pub fn exclude_topics(&mut self) {
        self.set_rights(1, self.users[1].without_bank_topics());
    }

    /// The first user loses all permissions. Then the operator sends messages to all queues and topics.
    pub fn revoke_and_send(&mut self) {
        let ModelUser {
            name, tag, entries, ..
        } = *self.users[1];
        let user = ModelUser {
            tag,
            entries,
            ..ModelUser::without_rights(name)
        };
        self.set_rights(1, user);
        self.fill_queues();
        for key in DESTINATIONS {
            self.publish(MAIN_VHOST, TOPICS, key);
        }
    }

    /// The first user gets all permissions but that to configure.
    pub fn forbid_configuring(&mut self) {
        self.set_rights(1, self.users[1].without_configuring());
    }

    /// That user acts. Sometimes the operator does, so that there are messages of another user.
    pub fn step_with_wide_rights(&mut self, interface: Interface) {
        let user = Rc::clone(&self.users[usize::from(!self.chance.one_in(6))]);
        self.step_of(user, interface);
    }

    /// The second and the third user get a virtual host each, with all permissions there and none elsewhere.
    pub fn make_tenants(&mut self) {
        for (at, home) in TENANTS {
            self.set_rights(at, self.users[at].as_tenant(home));
        }
        self.disconnect_all();
    }

    /// Both tenants make the same choices, in any order. So their names meet.
    pub fn step_of_tenants(&mut self, interface: Option<Interface>) {
        let interface = interface.unwrap_or_else(|| self.chance.pick(&self.interfaces));
        let (first, seed) = (self.chance.below(2), self.chance.below(usize::MAX) as u64);
        for (at, _) in [TENANTS[first], TENANTS[1 - first]] {
            self.chance.rewind(seed);
            self.step_of(Rc::clone(&self.users[at]), interface);
        }
    }

    /// The first user gets all permissions, and the other virtual host as its home.
    pub fn move_home(&mut self) {
        let mut user = self.users[1].as_tenant(OTHER_VHOST);
        user.permissions = ModelUser::operator().permissions;
        self.set_rights(1, user);
    }

    /// That user acts until one connection has made some subscriptions.
    pub fn subscribe_with_wide_rights(&mut self, interface: Interface) {
        let mut count = 0;
        for _ in 0..200 {
            count += usize::from(self.step_of(Rc::clone(&self.users[1]), interface));
            if self.clients.is_empty() {
                count = 0;
            } else if count == 4 {
                return;
            }
        }
        panic!("no connection of {interface:?} subscribes");
    }

    /// Returns whether the user has subscribed.
    fn step_of(&mut self, user: Rc<ModelUser>, interface: Interface) -> bool {
        self.chance.is_operator = user.is_operator();
        (self.chance.home, self.chance.is_tenant) = (user.entered_vhost(), user.home.is_some());
        let is_theirs = |it: &ConnectedClient| {
            (it.party.user.name, it.party.interface) == (user.name, interface)
        };
        let (at, attempt) = match self.clients.iter().position(is_theirs) {
            Some(at) if self.chance.one_in(20) => {
                self.clients[at].client.wire().close();
                (at, Attempt::new("disconnect", (), true))
            }
            Some(at) => (at, self.clients[at].client.act(&mut self.chance)),
            None => {
                let (client, attempt) =
                    clients::connect(&self.server, interface, user.name, &mut self.chance);
                let client_id = attempt.natures.iter().find_map(|nature| match nature {
                    Nature::ClaimsId(id) => Some(id.clone()),
                    _ => None,
                });
                let party = Party {
                    connection: self.chance.number(),
                    vhost: attempt.vhost,
                    client_id,
                    is_bridge: attempt.kind == clients::CONNECT_BRIDGE,
                    interface,
                    user,
                    former: None,
                    subscribed_as: Vec::new(),
                };
                self.clients.push(ConnectedClient { client, party });
                (self.clients.len() - 1, attempt)
            }
        };
        let party = &mut self.clients[at].party;
        // RocketMQ and HTTP have a login with each request.
        if interface == Interface::Management {
            party.vhost = attempt.vhost;
        } else if interface.is_http() || interface.is_rocketmq() {
            party.vhost = self.chance.home;
        }
        let attempt = match interface {
            Interface::Management => attempt,
            _ => attempt.within(party.vhost),
        };
        let is_known = party
            .subscribed_as
            .last()
            .is_some_and(|it| Rc::ptr_eq(it, &party.user));
        let has_subscribed = attempt.is_accepted && attempt.has(&Nature::Subscribes);
        if has_subscribed && !is_known {
            party.subscribed_as.push(Rc::clone(&party.user));
        }
        let actor = party.clone();
        self.conclude(&actor, &attempt);
        has_subscribed
    }

    pub fn change_rights(&mut self) {
        let at = self.chance.pick(self.actors.1);
        let mut user = ModelUser::clone(&self.users[at]);
        user.draw_permissions(&mut self.chance);
        self.set_rights(at, user);
    }

    fn set_rights(&mut self, at: usize, user: ModelUser) {
        if self.fault != Some(PlantedRight::NoRevocation) {
            self.setup.set_rights(&user, self.fault);
        }
        self.users[at] = Rc::new(user);
        self.judge.follow_rights(&self.users[at]);
        let (user, parties) = (
            &self.users[at],
            self.clients.iter_mut().map(|it| &mut it.party),
        );
        for party in parties.filter(|party| party.user.name == user.name) {
            party.former = Some(std::mem::replace(&mut party.user, Rc::clone(user)));
            if !party.subscribed_as.is_empty() {
                party.subscribed_as.push(Rc::clone(user));
            }
        }
        self.conclude_for_operator(Attempt::new("change rights", self.users[at].name, true));
        for connected in &mut self.clients {
            connected.party.former = None;
        }
    }

    fn conclude_for_operator(&mut self, attempt: Attempt) {
        let operator = Party {
            connection: 0,
            vhost: attempt.vhost,
            client_id: None,
            is_bridge: false,
            interface: Interface::Management,
            user: Rc::clone(&self.users[0]),
            former: None,
            subscribed_as: Vec::new(),
        };
        self.conclude(&operator, &attempt);
    }

    fn settle(&mut self) {
        self.settle_within(usize::MAX);
    }

    fn settle_within(&mut self, polls_max: usize) {
        self.server.settle_within(polls_max, || {
            let polled = self.clients.iter_mut().map(|it| it.client.poll());
            polled.fold(self.federated.poll(), |any, has_read| any | has_read)
        });
    }

    /// Waits for all effects of a request, and has them judged.
    fn conclude(&mut self, actor: &Party, attempt: &Attempt) {
        self.settle_within(attempt.polls_max());
        for nature in attempt.natures.iter().filter(|_| attempt.is_accepted) {
            match nature {
                Nature::Delays => self.server.await_due_messages(),
                Nature::LeavesBridge(path) => self.setup.api.must("DELETE", path, &Value::Null),
                _ => continue,
            }
            self.settle();
        }
        let before = std::mem::replace(&mut self.state, Rc::new(Observation::take(&self.server)));
        let mut clients = self.clients.iter_mut();
        let acting = clients.find(|it| it.party.connection == actor.connection);
        let sent = acting.map(|it| String::from_utf8_lossy(&it.client.wire().sent).into_owned());
        let testimonies = Vec::from_iter(self.clients.iter_mut().filter_map(testify));
        let parties = self.clients.iter().map(|it| it.party.clone());
        let revised = Vec::from_iter(parties.filter_map(|mut it| it.former.take().map(|_| it)));
        self.clients.retain_mut(|it| !it.client.wire().is_closed);
        let connected = Vec::from_iter(self.clients.iter().map(|it| it.party.clone()));
        let is_about_branches = |it: &Nature| {
            matches!(
                it,
                Nature::Prepares | Nature::Commits | Nature::ListsBranches(_)
            )
        };
        let is_about_branches =
            actor.interface.is_jms() && attempt.natures.iter().any(is_about_branches);
        let has_other_jobs = before.delayed_messages != self.state.delayed_messages;
        let step = JudgedStep {
            actor,
            attempt,
            sent: sent.as_deref().unwrap_or_default(),
            testimonies: &testimonies,
            connected: &connected,
            revised: &revised,
            before: &before,
            after: &self.state,
            jobs: has_other_jobs.then(|| observation::jobs(&self.server)),
            branches: is_about_branches.then(|| observation::prepared_branches(&self.server)),
        };
        let violations = self.judge.judge(&step);
        let missed = self
            .server
            .inspect(|view| view.event_loop.take_unrehearsed());
        let missed =
            missed.map(|it| format!("{:?}, {}: {:?}", actor.interface, attempt.kind, it.about));
        self.unrehearsed.extend(missed);
        self.record(actor, attempt, violations);
        self.share_names();
    }

    fn record(&mut self, actor: &Party, attempt: &Attempt, violations: Vec<(RightsRule, String)>) {
        let (user, interface, kind) = (actor.user.name, actor.interface, attempt.kind);
        let (number, is_accepted) = (self.steps, attempt.is_accepted);
        self.steps += 1;
        let answer = if is_accepted { "accepted" } else { "refused" };
        let (details, vhost) = (&attempt.details, attempt.vhost);
        let step = format!(
            "step {number}, {user} over {interface:?} in {vhost}: {kind} {details}, {answer}"
        );
        if std::env::var_os(STORY_VARIABLE).is_some() {
            eprintln!("{step}\n    {}", actor.user);
        }
        for (rule, text) in violations {
            let text = || format!("{rule:?}: {text}\n    {step}\n    {}", actor.user);
            self.violations
                .entry((rule, interface, kind))
                .or_insert_with(text);
        }
        self.story.push(StepOutline {
            user,
            interface,
            kind,
            is_accepted,
        });
    }

    /// All clients learn the names that the server has made up.
    fn share_names(&mut self) {
        let queues = self
            .state
            .holders
            .values()
            .filter(|it| matches!(it.named, Named::Queue(_)));
        let prefixes = ["amq.", "mqtt-subscription-"];
        let has_prefix = |name: &str| prefixes.iter().any(|it| name.starts_with(it));
        let internal = queues.filter(|it| it.is_exclusive || has_prefix(it.named.name()));
        let names = internal
            .map(|it| it.named.name())
            .filter(|it| !it.contains(SECRET_MARK));
        self.chance.ids.internal_queues = names.map(str::to_owned).collect();
    }

    /// Judges all stored messages.
    pub fn finish(&mut self) {
        let rows = observation::stored_messages(&self.server);
        for (rule, text) in self.judge.check_stored(&rows, &self.state) {
            let key = (rule, Interface::Management, "at the end");
            self.violations
                .entry(key)
                .or_insert(format!("{rule:?}: at the end, {text}"));
        }
    }

    pub fn violated_rules(&self) -> BTreeSet<RightsRule> {
        self.violations.keys().map(|(rule, ..)| *rule).collect()
    }
}

/// `None` if nothing has happened to the client.
fn testify(connected: &mut ConnectedClient) -> Option<Testimony> {
    let wire = connected.client.wire();
    wire.sent.clear();
    (wire.is_closed || !wire.received.is_empty()).then(|| Testimony {
        party: connected.party.clone(),
        received: String::from_utf8_lossy(&std::mem::take(&mut wire.received)).into_owned(),
        vouched: std::mem::take(&mut wire.vouched),
        is_closed: wire.is_closed,
    })
}
