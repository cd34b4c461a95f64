//! Why a connection was refused, or ended.

use std::fmt;
use std::io::ErrorKind;

/// The numbers are on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LinkErrorKind {
    WrongSecret = 1,
    OtherCluster = 2,
    /// The name or the number belongs to another member than the expected one.
    OtherMember = 3,
    /// The connection is for members, and one side is none.
    NotMember = 4,
    /// Two processes are the same member.
    SameId = 5,
    Version = 6,
    /// The other side does not speak this protocol.
    Stranger = 7,
    Damaged = 8,
    Oversized = 9,
    /// A limit on connections or on unsent bytes was reached.
    Busy = 10,
    /// The name does not resolve, or nothing accepts the connection.
    Unreachable = 11,
    /// The connection was closed, or made no progress.
    Lost = 12,
    /// The port does not admit the address of the dialler.
    Untrusted = 13,
}

impl LinkErrorKind {
    /// A reason that a later version added counts as `Version`.
    pub(crate) fn from_code(code: u8) -> LinkErrorKind {
        match code {
            1 => Self::WrongSecret,
            2 => Self::OtherCluster,
            3 => Self::OtherMember,
            4 => Self::NotMember,
            5 => Self::SameId,
            7 => Self::Stranger,
            8 => Self::Damaged,
            9 => Self::Oversized,
            10 => Self::Busy,
            11 => Self::Unreachable,
            12 => Self::Lost,
            13 => Self::Untrusted,
            _ => Self::Version,
        }
    }

    pub fn because(self, text: impl fmt::Display) -> LinkError {
        LinkError {
            kind: self,
            text: text.to_string(),
            is_from_peer: false,
            sign: None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkError {
    pub kind: LinkErrorKind,
    /// For the operator. It has no control characters.
    pub text: String,
    /// The other side found the fault, and reported it.
    pub is_from_peer: bool,
    pub(crate) sign: Option<SocketSign>,
}

/// What the network has said about the other side. A time-out says nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SocketSign {
    /// A FIN, after all bytes.
    EndOfStream,
    Reset,
    DialRefused,
}

impl LinkError {
    pub(crate) fn closed() -> LinkError {
        LinkErrorKind::Lost.because("the other side closed the connection")
    }

    pub(crate) fn lost(error: std::io::Error) -> LinkError {
        LinkErrorKind::Lost.because(format_args!("the connection failed: {error}"))
    }

    pub(crate) fn unreachable(error: std::io::Error) -> LinkError {
        let is_refused = error.kind() == ErrorKind::ConnectionRefused;
        LinkErrorKind::Unreachable
            .because(format_args!("cannot connect: {error}"))
            .with_sign(is_refused.then_some(SocketSign::DialRefused))
    }

    pub(crate) fn with_sign(self, sign: Option<SocketSign>) -> LinkError {
        LinkError { sign, ..self }
    }

    pub(crate) fn wrong_secret() -> LinkError {
        LinkErrorKind::WrongSecret
            .because("the secrets differ: cluster.secret_file must be the same on all nodes")
    }

    pub(crate) fn stranger(detail: impl fmt::Display) -> LinkError {
        LinkErrorKind::Stranger.because(format_args!(
            "the other side does not speak the protocol of Troika's cluster port: {detail}"
        ))
    }

    /// Whether the other side does not know of this error yet, and may still be listening.
    pub(crate) fn is_news_to_peer(&self) -> bool {
        !self.is_from_peer && !matches!(self.kind, LinkErrorKind::Unreachable | LinkErrorKind::Lost)
    }
}

impl fmt::Display for LinkError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_from_peer {
            out.write_str("refused by the other node: ")?;
        }
        out.write_str(&self.text)
    }
}

impl std::error::Error for LinkError {}
