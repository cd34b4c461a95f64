//! How far a connection is on its way to a front end. It skips the stages that it does not need, and never returns to
//! one, except that `Accepted` follows `Opening`.
//!
//! ```text
//! ProxyHeader → Tls → Accepted → Held → Opening → Open
//! ```

use config::TlsMode;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ConnectionStage {
    /// The PROXY header is not complete yet. The mode applies to the byte after it.
    ProxyHeader(Option<TlsMode>),
    /// The client's first byte decides whether it uses TLS.
    Tls(TlsMode),
    /// The reactor routes the connection as soon as no TLS handshake runs.
    Accepted,
    /// The connection waits for a lead, or for its link to the leader.
    Held,
    /// The unread bytes belong to the opening of the transport.
    Opening { may_begin_tls: bool },
    /// The front end knows the connection. A leader does not wait for the first byte where TLS is optional, so that
    /// byte may still begin a handshake, here and in `Opening`.
    Open { may_begin_tls: bool },
}

impl ConnectionStage {
    /// The stage after the PROXY header, or the first one without a header.
    pub fn before_tls(tls: Option<TlsMode>) -> ConnectionStage {
        tls.map_or(ConnectionStage::Accepted, ConnectionStage::Tls)
    }

    pub fn is_open(self) -> bool {
        matches!(self, ConnectionStage::Open { .. })
    }

    /// `None` if it is decided whether the client uses TLS.
    pub fn awaited_tls(self) -> Option<TlsMode> {
        match self {
            ConnectionStage::ProxyHeader(tls) => tls,
            ConnectionStage::Tls(mode) => Some(mode),
            ConnectionStage::Accepted | ConnectionStage::Held => None,
            ConnectionStage::Opening { may_begin_tls }
            | ConnectionStage::Open { may_begin_tls } => may_begin_tls.then_some(TlsMode::Optional),
        }
    }

    /// The first byte has arrived. Returns what [`ConnectionStage::awaited_tls`] did before.
    pub fn take_awaited_tls(&mut self) -> Option<TlsMode> {
        let awaited = self.awaited_tls();
        match self {
            ConnectionStage::ProxyHeader(tls) => *tls = None,
            ConnectionStage::Tls(_) => *self = ConnectionStage::Accepted,
            ConnectionStage::Accepted | ConnectionStage::Held => {}
            ConnectionStage::Opening { may_begin_tls }
            | ConnectionStage::Open { may_begin_tls } => {
                *may_begin_tls = false;
            }
        }
        awaited
    }
}
