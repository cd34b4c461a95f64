//! Connections that end, or stop reading, while a worker still has their data.

use super::super::{ALL_DATA, MEMBERS, T};
use super::ServedScenario;
use super::client::{ClientHabits, ClientRole, Subscription};
use super::judge::{FANOUT, WORK};
use super::members::ABSENCE;
use crate::failure::SimResult;

/// Plays with every number of threads, with and without reattaching.
fn in_all_shapes(play: impl Fn(&mut ServedScenario, usize) -> SimResult) {
    for (threads, reattaches) in [(0, true), (2, true), (2, false)] {
        let played = ServedScenario::new(ALL_DATA, 0, None).and_then(|mut it| {
            for (at, member) in it.members.iter_mut().enumerate() {
                (member.threads, member.limits.outbox_bytes) = (threads, 2 << (10 + 3 * at));
                it.cluster.machines[at].admits_workers = reattaches;
            }
            it.play_steadily(|it, leader, _| play(it, leader))
        });
        played.unwrap_or_else(|failure| panic!("{threads} threads, {reattaches}: {failure}"));
    }
}

impl ServedScenario {
    /// One that is carried and one that is served, at each machine.
    fn connect_everywhere(&mut self, role: ClientRole, scale: usize) -> SimResult<Vec<usize>> {
        let mut clients = Vec::new();
        for (at, is_carried) in (0..MEMBERS).flat_map(|at| [(at, false), (at, true)]) {
            let habits = ClientHabits {
                is_carried,
                buffer_bytes: scale * (256 << 10),
                body_bytes_max: scale as u64 * 4_000,
                ..ClientHabits::default()
            };
            let client = self.connect_with(at, role, habits).expect("it is steady");
            self.run_until("a client", |it| it.clients[client].unfinished())?;
            clients.push(client);
        }
        Ok(clients)
    }
}

#[test]
fn a_burst_arrives_although_its_socket_is_reset_at_once() {
    in_all_shapes(|it, _| {
        for client in it.connect_everywhere(ClientRole::Publisher { has_confirms: true }, 6)? {
            it.clients[client].burst_and_reset(WORK, &mut it.judge, &mut it.rng);
        }
        Ok(())
    });
}

#[test]
fn a_consumer_that_has_not_read_for_a_while_gets_everything() {
    in_all_shapes(|it, leader| {
        let readers = it.connect_everywhere(ClientRole::Subscriber(Subscription::Exclusive), 1)?;
        let publisher = it.connect_everywhere(ClientRole::Publisher { has_confirms: true }, 1)?[0];
        for reader in &readers {
            it.clients[*reader].is_reading = false;
        }
        for _ in 0..200 {
            it.clients[publisher].publish_confirmed(FANOUT, &mut it.judge, &mut it.rng);
            it.tick()?;
        }
        let known = it.members[leader]
            .node
            .as_mut()
            .expect("it leads")
            .connections();
        assert!(known.iter().any(|it| it.is_paused), "{known:?}");
        for reader in &readers {
            it.clients[*reader].is_reading = true;
        }
        Ok(())
    });
}

#[test]
fn a_short_absence_of_a_follower_closes_nobody() {
    in_all_shapes(|it, leader| {
        it.connect_everywhere(ClientRole::Publisher { has_confirms: true }, 1)?;
        it.connect_everywhere(ClientRole::Subscriber(Subscription::Exclusive), 1)?;
        let follower = (leader + 1) % MEMBERS;
        for is_paused in [false, true] {
            it.is_calm = false;
            it.run_for(T)?;
            let until = it.cluster.time + ABSENCE - 2 * T;
            match is_paused {
                true => it.cluster.machines[follower].paused_until = until,
                false => it.cluster.isolate(follower, until),
            }
            it.run_for(ABSENCE)?;
            it.calm()?;
        }
        Ok(())
    });
}

#[test]
fn a_leader_that_is_replaced_while_paused_keeps_only_its_publishers() {
    for threads in [0, 2] {
        let played = ServedScenario::new(ALL_DATA, 0, None).and_then(|mut it| {
            it.members.iter_mut().for_each(|it| it.threads = threads);
            it.play_steadily(|it, leader, _| {
                let mut clients = Vec::new();
                for role in [
                    ClientRole::Publisher { has_confirms: true },
                    ClientRole::Consumer { queue: WORK },
                    ClientRole::Subscriber(Subscription::Exclusive),
                ] {
                    let client = it.connect_to(leader, role).expect("it is steady");
                    it.run_until("a client", |it| it.clients[client].unfinished())?;
                    clients.push(client);
                }
                it.run_for(T)?;
                it.may_close_any = true;
                for _ in 0..3 {
                    it.clients[clients[0]].publish_confirmed(WORK, &mut it.judge, &mut it.rng);
                    it.tick()?;
                }
                it.cluster.machines[leader].paused_until = it.cluster.time + ABSENCE - 2 * T;
                it.run_for(ABSENCE)?;
                it.clients[clients[0]].publish_confirmed(WORK, &mut it.judge, &mut it.rng);
                it.calm()?;
                let open = clients.iter().map(|at| it.clients[*at].is_connected());
                assert_eq!(Vec::from_iter(open), [true, false, false]);
                Ok(())
            })
        });
        played.unwrap_or_else(|failure| panic!("{threads} threads: {failure}"));
    }
}

#[test]
fn a_trunk_goes_on_over_a_new_link_if_its_own_is_silent() {
    in_all_shapes(|it, leader| {
        let follower = (leader + 1) % MEMBERS;
        (it.members[follower].buffer_bytes, it.cluster.tick_ms_max) = (4 << 10, 5);
        it.connect_everywhere(ClientRole::Subscriber(Subscription::Exclusive), 1)?;
        it.connect_everywhere(ClientRole::Publisher { has_confirms: true }, 1)?;
        // It comes back too late, it never does, and the new link dies, too.
        for lengths in [&[2 * T][..], &[1_000 * T], &[3 * T; 3]] {
            it.is_calm = false;
            it.run_for(T / 2)?;
            for length in lengths {
                it.stall_trunks(follower, *length);
                it.run_for(T / 4)?;
                it.is_calm = true;
                let links = it.wires.len();
                it.run_until("a link", |it| (it.wires.len() <= links).then(String::new))?;
            }
            let began = it.cluster.time;
            let new = it
                .connect_to(follower, ClientRole::Founder)
                .expect("it is steady");
            it.run_until("a client", |it| it.clients[new].unfinished())?;
            assert!(it.cluster.time < began + 3 * T, "new clients have waited");
            it.calm()?;
        }
        Ok(())
    });
}

#[test]
fn a_connection_ends_while_a_new_lead_waits_for_a_worker() {
    let played = ServedScenario::new(ALL_DATA, 0, None).and_then(|it| {
        it.play_steadily(|it, leader, _| {
            let role = ClientRole::Subscriber(Subscription::Exclusive);
            it.connect_everywhere(role, 1)?;
            it.may_close_any = true;
            let [one, other] = [1, 2].map(|it| (leader + it) % MEMBERS);
            for (from, to) in [(one, other), (other, one)] {
                it.cluster.network.0[from][to].cut_until = it.cluster.time + T;
            }
            assert!(it.begin_handover(leader));
            let next = |it: &ServedScenario| {
                (0..MEMBERS).find(|at| *at != leader && it.members[*at].lead.is_some())
            };
            it.run_until("a lead", |it| next(it).is_none().then(String::new))?;
            let next = next(it).expect("awaited");
            let known = |it: &mut ServedScenario| {
                let node = it.members[next].node.as_mut().expect("it leads");
                assert!(node.core().is_none_or(|it| !it.is_open()), "it has opened");
                node.connections().len()
            };
            it.run_for(T / 16)?;
            let before = known(it);
            it.break_trunks(leader, false);
            it.run_until("an end", |it| (known(it) >= before).then(String::new))
        })
    });
    played.unwrap_or_else(|failure| panic!("{failure}"));
}
