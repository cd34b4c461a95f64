//! The random choices of a run: names, and the ids that any client has seen.

use store::Rng;

use crate::attempt::{MAIN_VHOST, Named, OTHER_VHOST, TOPICS};

/// The names of queues and of JMS topics. Those with `late` do not exist at first.
pub const DESTINATIONS: [&str; 6] = [
    "shop.public",
    "shop.private",
    "bank.public",
    "bank.private",
    "late.public",
    "late.private",
];
pub const EXCHANGES: [&str; 3] = ["shop-x-private", "bank-x-public", "late-x-public"];
/// Of RocketMQ.
pub const PARTITIONED: [&str; 4] = [
    "shop-t-public",
    "shop-t-private",
    "bank-t-private",
    "late-t-public",
];
pub const STREAMS: [&str; 4] = [
    "shop-s-public",
    "shop-s-private",
    "bank-s-private",
    "late-s-public",
];
/// The first has [`SECRET_STREAM`] as a partition.
pub const SUPER_STREAMS: [&str; 3] = ["shop-u-public", "bank-u-private", "late-u-public"];
pub const GROUPS: [&str; 3] = ["shop-g-public", "bank-g-private", "late-g-public"];
pub const DEAD_LETTERS: &str = "ActiveMQ.DLQ";
/// Takes the poison messages of [`DEAD_LETTERS`].
pub const LAST_RESORT: &str = "amq.dead-letters";
/// It takes the messages of [`UPSTREAM_QUEUE`] in the other virtual host.
pub const FEDERATED_QUEUE: &str = "shop.federated.public";
pub const UPSTREAM_QUEUE: &str = "news.public";
pub const CLIENT_IDS: [&str; 2] = ["one", "two"];
pub const SUBSCRIPTION: &str = "news";
/// No client is this user, so no message may bear its name.
pub const ABSENT_USER: &str = "absent";

/// Only the operator uses the names that contain this text and a digit.
pub const SECRET_MARK: &str = "hush";
pub const SECRET_QUEUE: &str = "bank.hush1.private";
pub const SECRET_TOPIC: &str = "bank.hush2.private";
/// To [`SECRET_TOPIC`].
pub const SECRET_SUBSCRIPTION: &str = "hush3";
pub const SECRET_PARTITIONED: &str = "bank-hush4-private";
pub const SECRET_GROUP: &str = "bank-hush5-private";
/// In the other virtual host.
pub const SECRET_OTHER_QUEUE: &str = "shop.hush6.public";
pub const SECRET_STREAM: &str = "bank-hush7-private";

/// Each body begins with this text and [`BODY_DIGITS`] digits.
pub const BODY_MARK: &str = "b0dy";
pub const BODY_DIGITS: usize = 5;

/// A client id that only one connection has is this text with [`BODY_DIGITS`] digits.
pub const CLIENT_MARK: &str = "client-";

const ODD_NAMES: [&str; 6] = [
    DEAD_LETTERS,
    FEDERATED_QUEUE,
    "bank.private.public",
    "Shop.prïvate",
    "bank..private",
    "shop-t-private",
];
const WILDCARDS: [&str; 8] = [
    ">", ">.public", ">.shop", "*.public", "*.*", "shop.>", "bank.*.*", "#.public",
];

/// A half message, a receipt or a handle for a recall.
#[derive(Clone, Default, Debug)]
pub struct RocketmqHandle {
    pub topic: String,
    pub group: String,
    pub id: String,
    pub offset: i64,
    pub text: String,
}

/// The clients tell each other all their ids.
#[derive(Default)]
pub struct SharedIds {
    pub temporaries: Vec<Named>,
    /// Queues that the server has named: those of subscriptions, replies and temporary destinations.
    pub internal_queues: Vec<String>,
    pub connections: Vec<String>,
    pub branches: Vec<String>,
    pub jobs: Vec<String>,
    /// Of remoting.
    pub stored: Vec<RocketmqHandle>,
    pub halves: Vec<RocketmqHandle>,
    pub receipts: Vec<RocketmqHandle>,
    pub recalls: Vec<RocketmqHandle>,
    pub grpc_halves: Vec<RocketmqHandle>,
    pub grpc_receipts: Vec<RocketmqHandle>,
}

pub struct Chance {
    rng: Rng,
    pub ids: SharedIds,
    /// The operator makes the current request.
    pub is_operator: bool,
    /// Where the user of the current request is if it names no virtual host.
    pub home: &'static str,
    /// Whether it has a home of its own, and so often names none.
    pub is_tenant: bool,
    /// Whether an OpenWire client may be a network bridge.
    pub has_bridges: bool,
    /// Whether a client may send its name as the user id. The namesake of a stored user may not.
    pub has_own_user_ids: bool,
    last_number: u32,
}

impl Chance {
    pub fn new(seed: u64) -> Chance {
        Chance {
            rng: Rng(seed),
            ids: SharedIds::default(),
            is_operator: false,
            home: MAIN_VHOST,
            is_tenant: false,
            has_bridges: true,
            has_own_user_ids: true,
            last_number: 0,
        }
    }

    /// Makes the same choices as after the last call with this seed. Numbers and ids stay unique.
    pub fn rewind(&mut self, seed: u64) {
        self.rng = Rng(seed);
    }

    pub fn below(&mut self, limit: usize) -> usize {
        self.rng.below(limit as u64) as usize
    }

    pub fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    pub fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    /// One of the last few in a list.
    pub fn recent<T: Clone>(&mut self, list: fn(&SharedIds) -> &Vec<T>) -> Option<T> {
        let back = self.below(4);
        let list = list(&self.ids);
        list.iter().rev().nth(back % list.len().max(1)).cloned()
    }

    /// A user who would type a secret name with a handle does not get it.
    pub fn unless_secret(&self, handle: RocketmqHandle) -> Option<RocketmqHandle> {
        let is_secret = [&handle.topic, &handle.group].map(|name| name.contains(SECRET_MARK));
        (self.is_operator || is_secret == [false; 2]).then_some(handle)
    }

    /// Unique in a run.
    pub fn number(&mut self) -> u32 {
        self.last_number += 1;
        self.last_number
    }

    pub fn body(&mut self) -> String {
        format!("{BODY_MARK}{:0BODY_DIGITS$}", self.number())
    }

    pub fn vhost(&mut self) -> &'static str {
        let (own, foreign) = match self.home {
            OTHER_VHOST if self.is_tenant => (OTHER_VHOST, MAIN_VHOST),
            _ => (MAIN_VHOST, OTHER_VHOST),
        };
        self.pick(&[own, own, own, foreign])
    }

    /// The name that a client gives at its login, if its protocol lets it choose.
    pub fn naming(&mut self, vhost: &'static str) -> Option<&'static str> {
        (!self.is_tenant || vhost != self.home || self.one_in(4)).then_some(vhost)
    }

    pub fn client_id(&mut self) -> String {
        format!("{CLIENT_MARK}{:0BODY_DIGITS$}", self.number())
    }

    fn secret_or(&mut self, secret: &str, others: &[&str]) -> String {
        match self.is_operator && self.one_in(2) {
            true => secret.to_owned(),
            false => self.pick(others).to_owned(),
        }
    }

    /// Never a secret one.
    pub fn known_queue(&mut self) -> String {
        let internal = self.recent(|ids| &ids.internal_queues);
        match (self.below(8), internal) {
            (0, _) => self.pick(&ODD_NAMES).to_owned(),
            (1, Some(internal)) => internal,
            _ => self.pick(&DESTINATIONS).to_owned(),
        }
    }

    pub fn queue(&mut self, vhost: &str) -> String {
        let known = self.known_queue();
        match vhost {
            MAIN_VHOST => self.secret_or(SECRET_QUEUE, &[&known]),
            _ => self.secret_or(SECRET_OTHER_QUEUE, &[&known, &known, UPSTREAM_QUEUE]),
        }
    }

    pub fn exchange(&mut self) -> String {
        let (plain, partitioned) = (self.pick(&EXCHANGES), self.pick(&PARTITIONED));
        let all = ["", TOPICS, TOPICS, plain, plain, partitioned];
        self.pick(&all).to_owned()
    }

    pub fn binding_key(&mut self) -> String {
        let name = self.pick(&DESTINATIONS);
        self.pick(&[name, "#", "#.public", "shop.*"]).to_owned()
    }

    pub fn partitioned(&mut self) -> String {
        let group = self.pick(&GROUPS);
        match self.below(12) {
            0 => format!("%RETRY%{group}"),
            1 => format!("%DLQ%{group}"),
            _ => self.secret_or(SECRET_PARTITIONED, &PARTITIONED),
        }
    }

    pub fn group(&mut self) -> String {
        self.secret_or(SECRET_GROUP, &GROUPS)
    }

    /// A temporary destination of any client, or any queue or exchange that is called temporary.
    pub fn temporary(&mut self) -> Named {
        let known = self.recent(|ids| &ids.temporaries);
        let internal = self.recent(|ids| &ids.internal_queues);
        match (self.below(6), known, internal) {
            (0..3, Some(known), _) => known,
            (3 | 4, _, Some(internal)) => Named::TemporaryQueue(internal),
            _ if self.one_in(4) => Named::TemporaryTopic(self.exchange()),
            _ => Named::TemporaryQueue(self.known_queue()),
        }
    }

    /// The parts of a JMS destination. One in `wildcard_times` has wildcards.
    pub fn destination(&mut self, wildcard_times: usize) -> Vec<Named> {
        if self.is_operator && self.one_in(2) {
            let queue = Named::Queue(SECRET_QUEUE.into());
            return vec![self.pick(&[queue, Named::Topic(SECRET_TOPIC.into())])];
        }
        let count = self.pick(&[1, 1, 1, 1, 2, 3]);
        let mut part = || match (self.one_in(wildcard_times), self.below(7)) {
            (true, 0..4) => Named::Queue(self.pick(&WILDCARDS).into()),
            (true, _) => Named::Topic(self.pick(&WILDCARDS).into()),
            (false, 0..3) => Named::Queue(self.known_queue()),
            (false, 3..6) => Named::Topic(self.pick(&DESTINATIONS).into()),
            (false, _) => self.temporary(),
        };
        Vec::from_iter((0..count).map(|_| part()))
    }

    pub fn advisory(&mut self) -> Named {
        let names = [">", "Queue", "Topic", "Consumer.>", "Producer.>", "*.>"];
        Named::Topic(format!("ActiveMQ.Advisory.{}", self.pick(&names)))
    }
}
