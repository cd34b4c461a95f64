//! Keeps the messages of push consumers invisible while they are being processed.

use std::collections::btree_map::{BTreeMap, Entry};
use std::rc::Rc;
use std::time::{Duration, Instant};

use super::consume::{DEAD_RECEIPT, LeaseHolder, RELEASE_MS};
use crate::proto::{Status, code};
use crate::session::GrpcSession;
use crate::translate::metadata::CallMetadata;
use crate::translate::receipt::PopReceipt;
use crate::translate::receive::{RENEWED_MS, RENEWED_TOTAL_MS};

const SCAN_INTERVAL: Duration = Duration::from_secs(5);
/// A lease is renewed when half of it is over.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(RENEWED_MS as u64 / 2);
/// Clients send a heartbeat every 10 s. One that is silent for this time gets no renewals.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// With so many on a connection, it gets no more messages.
const RENEWED_MAX: usize = 65_536;
const RENEWALS_AT_ONCE: usize = 1024;

#[derive(Default)]
pub struct RenewedLeases {
    /// By receipt and group.
    leases: BTreeMap<(PopReceipt, Rc<str>), RenewedLease>,
    has_task: bool,
}

struct RenewedLease {
    holder: Rc<LeaseHolder>,
    received: Instant,
    renewed: Instant,
}

impl RenewedLeases {
    pub fn check_room(&self) -> Result<(), Status> {
        let message = "this connection has too many unacknowledged messages";
        match self.leases.len() < RENEWED_MAX {
            true => Ok(()),
            false => Err(Status::new(code::TOO_MANY_REQUESTS, message)
                .at("renewed leases of a gRPC connection")),
        }
    }

    pub fn remove(&mut self, holder: &LeaseHolder, receipt: PopReceipt) {
        if let Entry::Occupied(lease) = self.leases.entry((receipt, Rc::clone(&holder.group)))
            && lease.get().holder.caller.user == holder.caller.user
        {
            lease.remove();
        }
    }

    /// Makes the messages of a client that ends visible for the others.
    pub fn release(&mut self, session: &GrpcSession, caller: &CallMetadata) {
        self.leases.retain(|(receipt, _), lease| {
            let holder = &lease.holder.caller;
            let is_released = holder.client_id == caller.client_id && holder.user == caller.user;
            if is_released {
                lease.holder.extend(session, receipt, RELEASE_MS);
            }
            !is_released
        });
    }

    /// Returns the receipts to renew now, and forgets those that were renewed for long enough.
    fn take_due(&mut self, now: Instant) -> Vec<(PopReceipt, Rc<str>)> {
        let total_max = Duration::from_millis((RENEWED_TOTAL_MS - RENEWED_MS) as u64);
        self.leases
            .retain(|_, lease| now - lease.received < total_max);
        let due = self
            .leases
            .iter()
            .filter(|(_, lease)| now - lease.renewed >= RENEWAL_INTERVAL);
        due.map(|(key, _)| key.clone()).collect()
    }
}

pub fn renew(session: &Rc<GrpcSession>, holder: &Rc<LeaseHolder>, receipt: PopReceipt) {
    let mut leases = session.leases.borrow_mut();
    let now = Instant::now();
    let lease = RenewedLease {
        holder: Rc::clone(holder),
        received: now,
        renewed: now,
    };
    leases
        .leases
        .insert((receipt, Rc::clone(&holder.group)), lease);
    if !std::mem::replace(&mut leases.has_task, true) {
        tokio::task::spawn_local(keep_renewing(Rc::clone(session)));
    }
}

async fn keep_renewing(session: Rc<GrpcSession>) {
    loop {
        tokio::time::sleep(SCAN_INTERVAL).await;
        let is_gone = session.link.is_closed() || session.last_call.get().elapsed() > SILENCE_MAX;
        if is_gone || session.leases.borrow().leases.is_empty() {
            session.leases.take();
            return;
        }
        let due = session.leases.borrow_mut().take_due(Instant::now());
        for keys in due.chunks(RENEWALS_AT_ONCE) {
            // The client may have returned a receipt meanwhile.
            let ask = |key: &(PopReceipt, Rc<str>)| {
                let leases = session.leases.borrow();
                Some(
                    leases
                        .leases
                        .get(key)?
                        .holder
                        .extend(&session, &key.0, RENEWED_MS),
                )
            };
            let asked: Vec<_> = keys.iter().map(ask).collect();
            for (key, asked) in keys.iter().zip(asked) {
                let Some(asked) = asked else { continue };
                let result = asked.success(DEAD_RECEIPT).await;
                let leases = &mut session.leases.borrow_mut().leases;
                match (result, leases.get_mut(key)) {
                    (Ok(_), Some(lease)) => lease.renewed = Instant::now(),
                    // The next scan repeats it.
                    (Err(refusal), _) if refusal.code == code::TOO_MANY_REQUESTS => {}
                    _ => drop(leases.remove(key)),
                }
            }
        }
    }
}
