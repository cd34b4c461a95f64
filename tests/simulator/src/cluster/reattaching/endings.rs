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
