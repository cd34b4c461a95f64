//! Members join and leave groups at random, and answer their updates at once, late or never. The judge knows only what
//! the clients see. `TROIKA_SIMULATION=17..18` repeats a seed.

use std::collections::{BTreeMap, VecDeque};

use support::Rng;
use testbed::harness::GatewayHarness;
use testbed::stream_client::{StreamPeer, harness};

const CLIENTS: usize = 4;
const IDS: u64 = 3;
const STEPS: usize = 120;
/// The streams of the groups, with their index in the super stream.
const GROUPS: [(&str, Option<usize>); 3] = [("plain", None), ("p1", Some(1)), ("p2", Some(2))];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SeenRole {
    Waiting,
    /// It has the update, and has not answered.
    ToldActive,
    Reading,
    ToldInactive,
}

#[derive(Debug)]
struct JudgedSubscriber {
    group: usize,
    arrival: u64,
    role: SeenRole,
}

struct GroupClient {
    peer: StreamPeer,
    members: BTreeMap<u64, JudgedSubscriber>,
    /// The id and the arrival of the member of each open update.
    updates: VecDeque<(u64, u64)>,
}

struct GroupSimulation {
    world: GatewayHarness,
    publisher: StreamPeer,
    clients: Vec<GroupClient>,
    rng: Rng,
    arrivals: u64,
    /// The messages that each group has received.
    deliveries: [usize; GROUPS.len()],
    handovers: usize,
    timeouts: usize,
}

impl GroupClient {
    fn new(world: &mut GatewayHarness) -> GroupClient {
        GroupClient {
            peer: StreamPeer::open(world),
            members: BTreeMap::new(),
            updates: VecDeque::new(),
        }
    }
}

impl GroupSimulation {
    fn new(seed: u64) -> GroupSimulation {
        let mut world = harness();
        let mut publisher = StreamPeer::open(&mut world);
        publisher.say(&mut world, "create plain; create-super x p0/0 p1/1 p2/2");
        publisher.say(
            &mut world,
            "publisher 0 plain; publisher 1 p1; publisher 2 p2",
        );
        let clients = Vec::from_iter((0..CLIENTS).map(|_| GroupClient::new(&mut world)));
        GroupSimulation {
            world,
            publisher,
            clients,
            rng: Rng::mmix(seed),
            arrivals: 0,
            deliveries: [0; GROUPS.len()],
            handovers: 0,
            timeouts: 0,
        }
    }

    fn step(&mut self) {
        let (index, id) = (self.rng.below(CLIENTS as u64) as usize, self.rng.below(IDS));
        match self.rng.below(20) {
            0..=8 => self.join_or_leave(index, id),
            9..=15 => self.answer(index),
            16 => self.reconnect(index),
            17 => {
                let ms = self.rng.below(50_000);
                self.world.advance_time(ms);
            }
            _ => self.publish(),
        }
        self.observe();
    }

    fn send(&mut self, index: usize, command: &str) {
        let peer = &mut self.clients[index].peer;
        self.world.send(peer.session, &peer.encode(command));
    }

    fn join_or_leave(&mut self, index: usize, id: u64) {
        if self.clients[index].members.remove(&id).is_some() {
            return self.send(index, &format!("unsubscribe {id}"));
        }
        let group = self.rng.below(GROUPS.len() as u64) as usize;
        self.arrivals += 1;
        self.clients[index].members.insert(
            id,
            JudgedSubscriber {
                group,
                arrival: self.arrivals,
                role: SeenRole::Waiting,
            },
        );
        let stream = GROUPS[group].0;
        self.send(
            index,
            &format!(
                "subscribe {id} {stream} next 999 single-active-consumer=true name=g super-stream=x"
            ),
        );
    }

    /// The member may have left, and another may have its id.
    fn answer(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let Some((id, arrival)) = client.updates.pop_front() else {
            return;
        };
        if let Some(member) = client
            .members
            .get_mut(&id)
            .filter(|it| it.arrival == arrival)
        {
            member.role = if member.role == SeenRole::ToldActive {
                SeenRole::Reading
            } else {
                SeenRole::Waiting
            };
        }
        self.send(index, "answer");
    }

    fn reconnect(&mut self, index: usize) {
        self.world.disconnect(self.clients[index].peer.session);
        self.clients[index] = GroupClient::new(&mut self.world);
    }

    fn publish(&mut self) {
        self.publisher.say(
            &mut self.world,
            "publish 0 1=m; publish 1 1=m; publish 2 1=m",
        );
    }

    fn observe(&mut self) {
        for index in 0..CLIENTS {
            let client = &mut self.clients[index];
            if self.world.closing(client.peer.session).is_some() {
                client.peer.frames(&mut self.world);
                assert!(
                    !client.peer.updates.is_empty(),
                    "a client without an open update is closed"
                );
                self.timeouts += 1;
                self.reconnect(index);
                continue;
            }
            for frame in client.peer.frames(&mut self.world) {
                let words = Vec::from_iter(frame.split(' '));
                let Ok(id) = words[1].parse() else {
                    assert_eq!(words[1], "ok", "{frame}");
                    continue;
                };
                let member = client.members.get_mut(&id).expect("a member");
                match (words[0], words[2], member.role) {
                    ("deliver", _, SeenRole::Reading) => {
                        self.deliveries[member.group] += words.len() - 3
                    }
                    ("update", "active", SeenRole::Waiting) => member.role = SeenRole::ToldActive,
                    ("update", "inactive", SeenRole::Reading) => {
                        member.role = SeenRole::ToldInactive
                    }
                    _ => panic!("{member:?} gets {frame}"),
                }
                self.handovers += usize::from(words[2] == "inactive");
                client
                    .updates
                    .extend((words[0] == "update").then_some((id, member.arrival)));
            }
        }
        for (group, (_, partition)) in GROUPS.iter().enumerate() {
            let members = self.members(group);
            let holders = members.iter().filter(|it| it.role != SeenRole::Waiting);
            assert_eq!(holders.count(), members.len().min(1), "{members:?}");
            if let Some(reader) = members.iter().position(|it| it.role == SeenRole::Reading) {
                assert_eq!(
                    reader,
                    partition.unwrap_or(0) % members.len(),
                    "{members:?}"
                );
            }
        }
    }

    fn members(&self, group: usize) -> Vec<&JudgedSubscriber> {
        let all = self
            .clients
            .iter()
            .flat_map(|client| client.members.values());
        let mut members = Vec::from_iter(all.filter(|it| it.group == group));
        members.sort_by_key(|it| it.arrival);
        members
    }

    /// Once all have answered, each group with members gets each message once.
    fn settle(&mut self) {
        for _ in 0..100 {
            if let Some(index) = self.clients.iter().position(|it| !it.updates.is_empty()) {
                self.answer(index);
                self.observe();
            }
        }
        self.deliveries = [0; GROUPS.len()];
        self.publish();
        self.observe();
        assert_eq!(
            self.deliveries,
            [0, 1, 2].map(|group| self.members(group).len().min(1))
        );
    }
}

#[test]
fn a_group_has_exactly_one_active_member() {
    let chosen = support::chosen_seeds();
    let (mut handovers, mut timeouts) = (0, 0);
    for seed in chosen.clone().unwrap_or(0..50_u64) {
        println!("seed {seed}");
        let mut simulation = GroupSimulation::new(seed);
        for _ in 0..2 {
            (0..STEPS).for_each(|_| simulation.step());
            simulation.settle();
        }
        (handovers, timeouts) = (
            handovers + simulation.handovers,
            timeouts + simulation.timeouts,
        );
    }
    assert!(
        chosen.is_some() || handovers > 100 && timeouts > 10,
        "{handovers} handovers, {timeouts} timeouts"
    );
}
