//! Log lines about clients: one when a client has authenticated, one for each refused request, and one when its
//! connection ends.
//!
//! Thousands of short or broken connections must not fill the log, so the lines are rate-limited
//! and suppressed ones are counted. If the line about a client's login was suppressed, so is that about its end.

use std::fmt;
use std::time::Instant;

use broker::id::Millis;
use gateway::access::User;
use gateway::frontend::{CLOSED_BY_CLIENT, Peer, Protocol};

use crate::logs::throttle::SourceThrottle;

/// Lines about logins, and about ends, of each source in one window of the throttle: ten a second.
const LINES_MAX: u32 = 100;
/// Characters of a name or a reason that are logged: a peer can make them as long as its frames.
const SHOWN_MAX: usize = 128;
/// Bytes of a refusal that are logged. Its text often quotes several names before it gives the cause.
const REFUSAL_BYTES_MAX: usize = 400;

/// A client that has logged in.
pub struct KnownClient {
    user: Box<str>,
    /// Only of a login with an outside backend.
    backend: Option<Box<str>>,
    name: Box<str>,
    connected_at: Instant,
    end_reason: Option<Box<str>>,
    /// The line about its connection was not suppressed.
    is_logged: bool,
}

/// Writes the log lines.
pub(crate) struct ClientLog {
    connected: SourceThrottle,
    refused: SourceThrottle,
    disconnected: SourceThrottle,
}

impl Default for ClientLog {
    fn default() -> ClientLog {
        ClientLog {
            connected: SourceThrottle::new(LINES_MAX),
            refused: SourceThrottle::default(),
            disconnected: SourceThrottle::new(LINES_MAX),
        }
    }
}

impl ClientLog {
    pub fn connected(
        &self,
        now: Millis,
        protocol: Protocol,
        peer: &Peer,
        user: &User,
        client: &str,
    ) -> KnownClient {
        let backend = user.backend();
        let (user, client) = (truncated(user.name()), truncated(client));
        let line = self.connected.next_line(now, peer);
        if let Some(suppressed) = line.map(nonzero) {
            let protocol = protocol.name();
            let address = peer.remote;
            tracing::info!(%address, user, backend, client, suppressed, "{protocol} client connected");
        }
        KnownClient {
            user: user.into(),
            backend: backend.map(Box::from),
            name: client.into(),
            connected_at: Instant::now(),
            end_reason: None,
            is_logged: line.is_some(),
        }
    }

    /// An error that ends the connection is left to the line about the end.
    pub fn refused(
        &self,
        now: Millis,
        protocol: Protocol,
        peer: &Peer,
        known: &KnownClient,
        reason: fmt::Arguments<'_>,
    ) {
        if known.end_reason.is_some() {
            return;
        }
        let Some(suppressed) = self.refused.next_line(now, peer).map(nonzero) else {
            return;
        };
        let text = reason.to_string();
        let reason = &text[..text.floor_char_boundary(REFUSAL_BYTES_MAX)];
        let (user, client) = (known.user(), known.name());
        let (protocol, address) = (protocol.name(), peer.remote);
        tracing::info!(%address, user, client, reason, suppressed, "{protocol} request refused");
    }

    pub fn disconnected(&self, now: Millis, protocol: Protocol, peer: &Peer, known: &KnownClient) {
        if !known.is_logged {
            return;
        }
        let Some(suppressed) = self.disconnected.next_line(now, peer).map(nonzero) else {
            return;
        };
        let KnownClient {
            user, name: client, ..
        } = known;
        let reason = match &known.end_reason {
            Some(reason) => reason,
            None if protocol.spec().has_closing_command => "connection lost",
            None => CLOSED_BY_CLIENT,
        };
        let (protocol, address) = (protocol.name(), peer.remote);
        let seconds = known.connected_at.elapsed().as_secs();
        tracing::info!(
            %address, user, client, seconds, reason, suppressed, "{protocol} client disconnected"
        );
    }
}

/// `None` leaves the field out of the line.
fn nonzero(suppressed: u64) -> Option<u64> {
    (suppressed > 0).then_some(suppressed)
}

impl KnownClient {
    /// One that has logged in at an earlier lead.
    pub fn reattached(
        user: &str,
        backend: Option<&str>,
        name: &str,
        connected_at: Instant,
    ) -> KnownClient {
        KnownClient {
            user: truncated(user).into(),
            backend: backend.map(Box::from),
            name: truncated(name).into(),
            connected_at,
            end_reason: None,
            is_logged: true,
        }
    }

    pub fn backend(&self) -> Option<&str> {
        self.backend.as_deref()
    }

    pub fn user(&self) -> &str {
        &self.user
    }

    /// The client's name for itself.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Only the first reason is kept.
    pub fn set_end_reason(&mut self, reason: &str) {
        self.end_reason
            .get_or_insert_with(|| truncated(reason).into());
    }
}

/// Cuts to [`SHOWN_MAX`] characters.
fn truncated(text: &str) -> &str {
    let end = text.char_indices().nth(SHOWN_MAX);
    end.map_or(text, |(end, _)| &text[..end])
}
