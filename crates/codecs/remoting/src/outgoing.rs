//! The open requests of a [`RemotingClient`]: matches responses to them, and limits their number and their time.
//! The caller passes the time, in milliseconds, and sends the output buffer.
//!
//! Caveat: requests of the peer get no response. It sends them only to clients that have registered.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::client::RemotingClient;
use crate::header::Header;
use crate::{CommandRef, FrameError, Opaque, Prefix, RemotingDecoder, RequestCode, Version};

/// Requests without a response yet.
pub const CALLS_MAX: usize = 8192;
/// The time for a response. A pull must wait for less.
pub const RESPONSE_MS_MAX: u64 = 30_000;
/// The characters of a remark that are kept.
const REMARK_CHARS_MAX: usize = 300;
/// Brokers of 4.9 and of 5 know it.
const VERSION: Version = Version::V4_9_7;

/// The type has no `Debug`, because of the secret.
#[derive(Clone)]
pub struct AccessKeys {
    pub access_key: String,
    pub secret_key: String,
}

/// No text quotes bytes of a peer that speaks another protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RequestFailure {
    NotRemoting,
    Malformed(FrameError),
    /// The request was not sent. The connection is still usable.
    Unwritable(FrameError),
    TooManyCalls,
    Unanswered,
}

/// A frame of the peer.
pub struct ReadFrame<'a, T> {
    pub consumed: usize,
    /// `None` unless it is the response to an open request.
    pub response: Option<(T, CommandRef<'a>)>,
}

/// The requests of one connection. The caller keeps a `T` with each.
pub struct OutgoingCalls<T> {
    client: RemotingClient,
    open: BTreeMap<Opaque, (u64, T)>,
    deadlines: BTreeSet<(u64, Opaque)>,
    has_answered: bool,
}

impl<T> OutgoingCalls<T> {
    pub fn new(keys: Option<AccessKeys>) -> OutgoingCalls<T> {
        let mut client = RemotingClient::new(VERSION);
        client.keys = keys;
        OutgoingCalls {
            client,
            open: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            has_answered: false,
        }
    }

    /// Whether every request has its response.
    pub fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// Appends a request. On an error `out` is unchanged.
    pub fn call<'h>(
        &mut self,
        (code, header, body): (RequestCode, &impl Header<'h>, &[u8]),
        purpose: T,
        now_ms: u64,
        out: &mut Vec<u8>,
    ) -> Result<(), RequestFailure> {
        if self.open.len() >= CALLS_MAX {
            return Err(RequestFailure::TooManyCalls);
        }
        let sent = self
            .client
            .send(Prefix::request, code, |it| header.emit(it), body, out);
        let opaque = sent.map_err(RequestFailure::Unwritable)?;
        let deadline_ms = now_ms.saturating_add(RESPONSE_MS_MAX);
        self.open.insert(opaque, (deadline_ms, purpose));
        self.deadlines.insert((deadline_ms, opaque));
        Ok(())
    }

    /// Reads the first frame of `input`; `None` if it is incomplete.
    pub fn read<'a>(
        &mut self,
        input: &'a [u8],
    ) -> Result<Option<ReadFrame<'a, T>>, RequestFailure> {
        let fed = RemotingDecoder::default().feed(input);
        let fed = fed.map_err(|error| match self.has_answered {
            true => RequestFailure::Malformed(error),
            false => RequestFailure::NotRemoting,
        })?;
        let Some((consumed, command)) = fed else {
            return Ok(None);
        };
        let open = command
            .is_response()
            .then(|| self.open.remove(&command.opaque));
        let response = open.flatten().map(|(deadline_ms, purpose)| {
            self.has_answered = true;
            self.deadlines.remove(&(deadline_ms, command.opaque));
            (purpose, command)
        });
        Ok(Some(ReadFrame { consumed, response }))
    }

    /// When the oldest request fails.
    pub fn deadline_ms(&self) -> Option<u64> {
        let (first_ms, _) = self.deadlines.first()?;
        Some(*first_ms)
    }

    pub fn check_deadline(&self, now_ms: u64) -> Result<(), RequestFailure> {
        match self.deadline_ms().is_some_and(|at| at <= now_ms) {
            true => Err(RequestFailure::Unanswered),
            false => Ok(()),
        }
    }
}

impl CommandRef<'_> {
    /// Code and remark of a response, as one short line.
    pub fn refusal(&self) -> String {
        let remark = self.remark.as_deref().unwrap_or("no remark").chars();
        let remark = remark.map(|it| if it.is_control() { ' ' } else { it });
        let remark: String = remark.take(REMARK_CHARS_MAX).collect();
        format!("code {}: {remark}", self.code)
    }
}

impl fmt::Display for RequestFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotRemoting => write!(f, "the peer does not speak RocketMQ's protocol"),
            Self::Malformed(error) => write!(f, "the peer sent a malformed frame: {error}"),
            Self::Unwritable(error) => write!(f, "a request cannot be sent: {error}"),
            Self::TooManyCalls => write!(f, "{CALLS_MAX} requests have no response"),
            Self::Unanswered => write!(f, "no response within {RESPONSE_MS_MAX} ms"),
        }
    }
}

impl std::error::Error for RequestFailure {}
