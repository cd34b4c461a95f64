//! What a client reports.

use crate::{Attach, DeliveryState, Disposition, Error, Flow, Open};

/// The client's channel.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Amqp10SessionId(pub u16);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Amqp10LinkId {
    pub session: Amqp10SessionId,
    pub handle: u32,
}

/// Texts and payloads are the peer's, and are not checked.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Amqp10ClientEvent<'a> {
    /// A peer that refuses the connection sends a close next.
    Opened(Open<'a>),
    Begun {
        session: Amqp10SessionId,
    },
    /// A refused link has only `Detached`.
    Attached {
        link: Amqp10LinkId,
        attach: Attach<'a>,
    },
    /// Any sender of the session may have become able to send.
    Flow {
        session: Amqp10SessionId,
        link: Option<Amqp10LinkId>,
        flow: Flow<'a>,
    },
    /// A whole message.
    Delivery {
        link: Amqp10LinkId,
        delivery_id: u32,
        settled: bool,
        state: Option<DeliveryState<'a>>,
        payload: &'a [u8],
    },
    /// The peer has used or returned all credit of a drain.
    Drained {
        link: Amqp10LinkId,
    },
    /// The answer to a sent message. It comes at most once, and not after the end of its link.
    Settled {
        link: Amqp10LinkId,
        delivery_id: u32,
        state: Option<DeliveryState<'a>>,
    },
    /// About received messages. Its range can be 2³² long.
    SenderDisposition {
        session: Amqp10SessionId,
        disposition: Disposition<'a>,
    },
    Detached {
        link: Amqp10LinkId,
        closed: bool,
        error: Option<Error<'a>>,
    },
    /// Its links end without events.
    Ended {
        session: Amqp10SessionId,
        error: Option<Error<'a>>,
    },
    Closed {
        error: Option<Error<'a>>,
    },
}
