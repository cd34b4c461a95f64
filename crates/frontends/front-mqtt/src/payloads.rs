//! Lets all connections that send the same large payload use one buffer, which the
//! [bound of all output](gateway::output_budget) counts once.
//!
//! The record of a delivery is not always that buffer. Each subscriber has a record of its own for a retained message,
//! and a record that shares its log entry with others must not wait for a client. Such records do not name their
//! original, so the payloads of a topic are compared.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use broker::event::Delivery;
use broker::id::NamespaceId;
use broker::shared_bytes::SharedBytes;
use gateway::frontend::Context;
use gateway::output_budget::WINDOW_BYTES;

/// The last large payload of each routing key, for as long as a connection has it.
#[derive(Default)]
pub(crate) struct SharedPayloads(BTreeMap<(NamespaceId, Box<str>), Weak<SharedPayload>>);

struct SharedPayload(SharedBytes);

impl AsRef<[u8]> for SharedPayload {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl SharedPayloads {
    /// `None` if the caller must copy the payload.
    #[inline]
    pub fn share(
        &mut self,
        delivery: &Delivery,
        payload: &[u8],
        cx: &Context<'_>,
    ) -> Option<SharedBytes> {
        if payload.len() < WINDOW_BYTES {
            return None;
        }
        self.share_large(delivery, payload, cx)
    }

    #[cold]
    fn share_large(
        &mut self,
        delivery: &Delivery,
        payload: &[u8],
        cx: &Context<'_>,
    ) -> Option<SharedBytes> {
        let envelope = cx.delivered(delivery)?.envelope;
        let stored = cx.records.large_body(delivery.message, payload);
        if stored.is_some() && envelope.copy_label.is_none() {
            return stored;
        }
        let key = (envelope.namespace, Box::from(envelope.key));
        let known = self.0.get(&key).and_then(Weak::upgrade);
        if let Some(same) = known.filter(|it| *it.0 == *payload) {
            return Some(SharedBytes::large(same));
        }
        let copy = || SharedBytes::whole(Arc::new(payload.to_vec()));
        let first = Arc::new(SharedPayload(stored.unwrap_or_else(copy)));
        self.0.retain(|_, it| it.strong_count() > 0);
        self.0.insert(key, Arc::downgrade(&first));
        Some(SharedBytes::large(first))
    }
}
