//! Puts a sync off until the clients that the last one has answered are back.
//!
//! Clients that wait for each confirm fall into two groups that take turns: one sends while the other is synced. Then
//! each waits for two syncs, and each sync serves half of them. If the first group waits for the second once, they
//! stay together.
//!
//! The wait ends when as many requests are there as the last sync had answered or kept waiting, and at the latest
//! after the time of one sync. It delays all of them, and spares each newcomer a sync. Waits that cost more than
//! they spare bar further ones for a while.

use std::time::{Duration, Instant};

/// More requests fill a sync well enough.
const REQUESTS_MAX: u32 = 99;
/// A faster sync ends before clients are back.
const SYNC_MIN: Duration = Duration::from_micros(400);
/// A wait that does not pay adds this to the debt, and another one takes 1 from it.
const LOSS_DEBT: u32 = 2;
const DEBT_MAX: u32 = 6;
const BAR: Duration = Duration::from_millis(64);

#[derive(Default)]
pub(crate) struct Gathering {
    wait_max: Duration,
    /// The usual duration of a sync.
    sync: Duration,
    expected: u32,
    until: Option<Instant>,
    /// When the next group began to wait, and its requests then.
    began: Option<(Instant, u32)>,
    debt: u32,
    barred_until: Option<Instant>,
}

impl Gathering {
    pub fn new(wait_max: Duration) -> Gathering {
        Gathering {
            wait_max,
            ..Gathering::default()
        }
    }

    /// A sync has ended. `requests` are those in it, and those that wait.
    pub fn synced(&mut self, now: Instant, requests: u32, usual: Duration) {
        let is_barred = self.barred_until.is_some_and(|end| now < end);
        let may_wait = !is_barred && requests <= REQUESTS_MAX && usual >= SYNC_MIN;
        (self.expected, self.sync) = (requests, usual);
        self.until = may_wait.then(|| now + usual.min(self.wait_max));
    }

    /// Until when so many requests wait for others, and how many end the wait.
    pub fn wait(&mut self, now: Instant, requests: u32) -> Option<(Instant, u32)> {
        let is_short = (1..self.expected).contains(&requests);
        let until = self.until.filter(|until| is_short && now < *until)?;
        self.began.get_or_insert((now, requests));
        Some((until, self.expected))
    }

    /// A group of so many requests is about to be synced.
    pub fn taken(&mut self, now: Instant, requests: u32) {
        self.until = None;
        let Some((began, before)) = self.began.take() else {
            return;
        };
        if (now - began) * requests < self.sync * (requests - before) {
            self.debt = self.debt.saturating_sub(1);
        } else if self.debt < DEBT_MAX {
            self.debt += LOSS_DEBT;
        } else {
            self.barred_until = Some(now + BAR);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYNC: Duration = Duration::from_micros(500);

    /// The syncs in a second, and their requests. Each client sends again so long after its confirm.
    fn closed_loop(turnarounds_us: &[u64], wait_max: Duration) -> (u32, u32) {
        let (start, mut gathering) = (Instant::now(), Gathering::new(wait_max));
        let turnarounds = turnarounds_us.iter().map(|us| Duration::from_micros(*us));
        let mut clients = Vec::from_iter(turnarounds.map(|it| (start + it, it)));
        let (mut now, mut syncs, mut answered) = (start, 0, 0);
        while now < start + Duration::from_secs(1) {
            let waiting = |clients: &[(Instant, Duration)], now| {
                clients.iter().filter(|(sent, _)| *sent <= now).count() as u32
            };
            let group = waiting(&clients, now);
            if group == 0 || gathering.wait(now, group).is_some() {
                now += Duration::from_micros(5);
                continue;
            }
            gathering.taken(now, group);
            for (sent, turnaround) in clients.iter_mut().filter(|(sent, _)| *sent <= now) {
                *sent = now + SYNC + *turnaround;
            }
            now += SYNC;
            gathering.synced(now, group + waiting(&clients, now), SYNC);
            (syncs, answered) = (syncs + 1, answered + group);
        }
        (syncs, answered)
    }

    #[test]
    fn quick_clients_share_every_sync() {
        let clients = [40, 50, 60, 70, 80, 90, 100, 110];
        let (apart, together) = (
            closed_loop(&clients, Duration::ZERO),
            closed_loop(&clients, SYNC),
        );
        assert!(apart.1 <= 4 * apart.0, "{apart:?}");
        assert!(together.1 >= 8 * together.0 - 8, "{together:?}");
        assert!(2 * together.1 > 3 * apart.1, "{together:?}, {apart:?}");
    }

    #[test]
    fn a_lone_client_never_waits_and_slow_ones_cost_little() {
        assert_eq!(closed_loop(&[50], SYNC), closed_loop(&[50], Duration::ZERO));
        for clients in [
            &[50, 3000][..],
            &[50, 20_000],
            &[200, 300, 400, 500, 600, 700, 800, 900],
            &[450, 460, 470, 480],
            &[700, 900, 1100, 1300],
            &[2000, 2100, 2300, 2700, 3100, 3300, 3700, 4100],
        ] {
            let (apart, waiting) = (
                closed_loop(clients, Duration::ZERO).1,
                closed_loop(clients, SYNC).1,
            );
            assert!(
                100 * waiting >= 95 * apart,
                "{clients:?}: {waiting}, {apart}"
            );
        }
    }
}
