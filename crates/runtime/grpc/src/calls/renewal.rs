//! Keeps the messages of push consumers invisible while they are being processed.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use remoting::header::Header;
use remoting::header::pop::ChangeInvisibleTimeResponse;

use super::consume::{DEAD_RECEIPT, LeaseHolder, RELEASE_MS};
use crate::brokers::{BrokerHandle, is_outage};
use crate::proto::{Status, code};
use crate::session::GrpcSession;
use crate::translate::metadata::CallMetadata;
use crate::translate::receipt::PopReceipt;
use crate::translate::receive::{RENEWED_MS, RENEWED_TOTAL_MS};
use crate::translate::refusal::internal;

const SCAN_INTERVAL: Duration = Duration::from_secs(5);
/// A lease is renewed when half of it is over.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(RENEWED_MS as u64 / 2);
/// Clients send a heartbeat every 10 s. One that is silent for this time gets no renewals.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// With so many on a connection, it gets no more messages.
const RENEWED_MAX: usize = 65_536;
const RENEWALS_AT_ONCE: usize = 1024;

/// The receipt that the client has, the group, and the user: two virtual hosts can give equal receipts.
type LeaseKey = (PopReceipt, Rc<str>, Option<Rc<str>>);

fn key_of(holder: &LeaseHolder, receipt: &PopReceipt) -> LeaseKey {
    (
        receipt.clone(),
        Rc::clone(&holder.group),
        holder.caller.user.clone(),
    )
}

#[derive(Default)]
pub struct RenewedLeases {
    leases: BTreeMap<LeaseKey, RenewedLease>,
    has_task: bool,
}

struct RenewedLease {
    holder: Rc<LeaseHolder>,
    received: Instant,
    renewed: Instant,
    /// The receipt that Apache's broker has given last. Each renewal replaces it there.
    replaced: Option<Box<PopReceipt>>,
    is_being_renewed: bool,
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

    /// Whether the valid receipt of a lease is on its way.
    pub fn is_being_replaced(&self, holder: &LeaseHolder, receipt: &PopReceipt) -> bool {
        let lease = self.leases.get(&key_of(holder, receipt));
        lease.is_some_and(|it| it.is_being_renewed && it.replaced.is_some())
    }

    /// Returns the receipt that is valid in place of this one, if renewals replace it.
    pub fn remove(&mut self, holder: &LeaseHolder, receipt: &PopReceipt) -> Option<PopReceipt> {
        self.leases
            .remove(&key_of(holder, receipt))?
            .replaced
            .map(|it| *it)
    }

    /// Makes the messages of a client that ends visible for the others. A broker that does not answer is left out.
    pub fn release(&mut self, session: &Rc<GrpcSession>, caller: &CallMetadata) {
        let is_released = |_: &LeaseKey, lease: &mut RenewedLease| {
            let holder = &lease.holder.caller;
            holder.client_id == caller.client_id && holder.user == caller.user
        };
        for ((receipt, ..), lease) in self.leases.extract_if(.., is_released) {
            let receipt = lease.replaced.map_or(receipt, |it| *it);
            let session = Rc::clone(session);
            tokio::task::spawn_local(async move {
                if let Ok(broker) = lease.holder.broker(&session, &receipt).await {
                    lease.holder.extend(&broker, &receipt, RELEASE_MS);
                }
            });
        }
    }

    /// Returns the leases to renew now by their brokers, and forgets those that were renewed for long enough.
    fn take_due(&mut self, now: Instant) -> BTreeMap<Option<Rc<str>>, Vec<LeaseKey>> {
        let total_max = Duration::from_millis((RENEWED_TOTAL_MS - RENEWED_MS) as u64);
        self.leases
            .retain(|_, lease| now - lease.received < total_max);
        let mut due = BTreeMap::<_, Vec<_>>::new();
        for (key, lease) in &mut self.leases {
            if now - lease.renewed >= RENEWAL_INTERVAL && !lease.is_being_renewed {
                lease.is_being_renewed = true;
                let of_broker = due.entry(key.0.broker_name().cloned());
                of_broker.or_default().push(key.clone());
            }
        }
        due
    }

    fn finish_renewal(
        &mut self,
        key: &LeaseKey,
        result: Result<ChangeInvisibleTimeResponse, Status>,
    ) {
        let Some(lease) = self.leases.get_mut(key) else {
            return;
        };
        lease.is_being_renewed = false;
        match result {
            Ok(changed) => {
                lease.renewed = Instant::now();
                if let Some(receipt) = &mut lease.replaced {
                    **receipt = receipt.changed(&changed);
                }
            }
            // The next scan repeats it.
            Err(refusal) if is_outage(&refusal) => {}
            Err(_) => drop(self.leases.remove(key)),
        }
    }
}

pub fn renew(
    session: &Rc<GrpcSession>,
    holder: &Rc<LeaseHolder>,
    broker: &BrokerHandle,
    receipt: &PopReceipt,
) {
    let mut leases = session.leases.borrow_mut();
    let now = Instant::now();
    let lease = RenewedLease {
        holder: Rc::clone(holder),
        received: now,
        renewed: now,
        replaced: broker.is_apache().then(|| Box::new(receipt.clone())),
        is_being_renewed: false,
    };
    leases.leases.insert(key_of(holder, receipt), lease);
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
        for keys in due.into_values() {
            tokio::task::spawn_local(renew_at_one_broker(Rc::clone(&session), keys));
        }
    }
}

async fn renew_at_one_broker(session: Rc<GrpcSession>, keys: Vec<LeaseKey>) {
    // After an outage, the other leases wait for the next scan.
    let mut outage = None;
    for keys in keys.chunks(RENEWALS_AT_ONCE) {
        let mut asked = Vec::with_capacity(keys.len());
        for key in keys {
            let lease = |it: &RenewedLease| (Rc::clone(&it.holder), it.replaced.clone());
            // The client may have returned the receipt meanwhile.
            let Some((holder, replaced)) = session.leases.borrow().leases.get(key).map(lease)
            else {
                continue;
            };
            let receipt = replaced.as_deref().unwrap_or(&key.0);
            let broker = match outage.take() {
                Some(outage) => Err(outage),
                None => holder.broker(&session, receipt).await,
            };
            outage = broker.as_ref().err().filter(|it| is_outage(it)).cloned();
            asked.push((
                key,
                broker.map(|it| holder.extend(&it, receipt, RENEWED_MS)),
            ));
        }
        for (key, asked) in asked {
            let result = async {
                let answer = asked?.success(DEAD_RECEIPT).await?;
                ChangeInvisibleTimeResponse::parse(&answer.command().ext).map_err(internal)
            };
            let result = result.await;
            session.leases.borrow_mut().finish_renewal(key, result);
        }
        session.renewed.notify_waiters();
    }
}
