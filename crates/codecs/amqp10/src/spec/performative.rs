//! The performatives (part 2, section 2.7).

use crate::{
    Amqp10Malformed, DeliveryState, FrameType, Map, Source, Symbol, Symbols, TargetOrCoordinator,
};

frame_bodies! {
    Performative("a performative") {
        Open(Open<'a>) = OPEN,
        Begin(Begin<'a>) = BEGIN,
        Attach(Attach<'a>) = ATTACH,
        Flow(Flow<'a>) = FLOW,
        Transfer(Transfer<'a>) = TRANSFER,
        Disposition(Disposition<'a>) = DISPOSITION,
        Detach(Detach<'a>) = DETACH,
        End(End<'a>) = END,
        Close(Close<'a>) = CLOSE,
    }
}

impl<'a> Performative<'a> {
    /// Reads the body of a frame, and also returns the payload. Only a transfer may have one.
    pub fn decode(body: &'a [u8]) -> Result<(Self, &'a [u8]), Amqp10Malformed> {
        Self::split(body, |code, payload| {
            match payload.is_empty() || code == crate::descriptor::TRANSFER {
                true => Ok(()),
                false => Err(Amqp10Malformed::Expected(
                    "no payload after this performative",
                )),
            }
        })
    }

    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Open(_) => "open",
            Self::Begin(_) => "begin",
            Self::Attach(_) => "attach",
            Self::Flow(_) => "flow",
            Self::Transfer(_) => "transfer",
            Self::Disposition(_) => "disposition",
            Self::Detach(_) => "detach",
            Self::End(_) => "end",
            Self::Close(_) => "close",
        }
    }
}

macro_rules! framed {
    ($($name:ident),*) => {
        $(impl $name<'_> {
            /// Appends a frame without payload. The caller checks its size against the peer's limit.
            pub fn write_frame(&self, channel: u16, out: &mut Vec<u8>) {
                crate::write_frame(FrameType::Amqp, channel, out, |out| self.encode(out));
            }
        })*
    };
}

framed!(
    Performative,
    Open,
    Begin,
    Attach,
    Flow,
    Transfer,
    Disposition,
    Detach,
    End,
    Close
);

choice! {
    Role: bool {
        #[default]
        Sender = false,
        Receiver = true,
    }
}

impl Role {
    #[must_use]
    pub fn opposite(self) -> Role {
        match self {
            Role::Sender => Role::Receiver,
            Role::Receiver => Role::Sender,
        }
    }
}

choice! {
    SenderSettleMode: u8 {
        Unsettled = 0,
        Settled = 1,
        #[default]
        Mixed = 2,
    }
}

choice! {
    ReceiverSettleMode: u8 {
        #[default]
        First = 0,
        Second = 1,
    }
}

composite! {
    Open<'a>(OPEN, "open") {
        container_id: &'a str,
        hostname: Option<&'a str>,
        max_frame_size: u32 = u32::MAX,
        channel_max: u16 = u16::MAX,
        /// In milliseconds; 0 means none.
        idle_time_out: u32 = 0,
        outgoing_locales: Symbols<'a>,
        incoming_locales: Symbols<'a>,
        offered_capabilities: Symbols<'a>,
        desired_capabilities: Symbols<'a>,
        properties: Map<'a>,
    }
}

composite! {
    Begin<'a>(BEGIN, "begin") {
        remote_channel: Option<u16>,
        next_outgoing_id: u32,
        incoming_window: u32,
        outgoing_window: u32,
        handle_max: u32 = u32::MAX,
        offered_capabilities: Symbols<'a>,
        desired_capabilities: Symbols<'a>,
        properties: Map<'a>,
    }
}

composite! {
    Attach<'a>(ATTACH, "attach") {
        name: &'a str,
        handle: u32,
        role: Role,
        snd_settle_mode: SenderSettleMode = SenderSettleMode::Mixed,
        rcv_settle_mode: ReceiverSettleMode = ReceiverSettleMode::First,
        source: Option<Source<'a>>,
        target: Option<TargetOrCoordinator<'a>>,
        unsettled: Map<'a>,
        incomplete_unsettled: bool = false,
        /// Mandatory for a sender.
        initial_delivery_count: Option<u32>,
        /// In bytes; 0 means no limit.
        max_message_size: u64 = 0,
        offered_capabilities: Symbols<'a>,
        desired_capabilities: Symbols<'a>,
        properties: Map<'a>,
    }
}

composite! {
    Flow<'a>(FLOW, "flow") {
        next_incoming_id: Option<u32>,
        incoming_window: u32,
        next_outgoing_id: u32,
        outgoing_window: u32,
        handle: Option<u32>,
        delivery_count: Option<u32>,
        link_credit: Option<u32>,
        available: Option<u32>,
        drain: bool = false,
        echo: bool = false,
        properties: Map<'a>,
    }
}

composite! {
    Transfer<'a>(TRANSFER, "transfer") {
        handle: u32,
        delivery_id: Option<u32>,
        delivery_tag: Option<&'a [u8]>,
        message_format: Option<u32>,
        settled: Option<bool>,
        more: bool = false,
        rcv_settle_mode: Option<ReceiverSettleMode>,
        state: Option<DeliveryState<'a>>,
        resume: bool = false,
        aborted: bool = false,
        batchable: bool = false,
    }
}

composite! {
    Disposition<'a>(DISPOSITION, "disposition") {
        role: Role,
        first: u32,
        last: Option<u32>,
        settled: bool = false,
        state: Option<DeliveryState<'a>>,
        batchable: bool = false,
    }
}

composite! {
    Detach<'a>(DETACH, "detach") {
        handle: u32,
        closed: bool = false,
        error: Option<Error<'a>>,
    }
}

composite! {
    End<'a>(END, "end") {
        error: Option<Error<'a>>,
    }
}

composite! {
    Close<'a>(CLOSE, "close") {
        error: Option<Error<'a>>,
    }
}

composite! {
    Error<'a>(ERROR, "error") {
        /// See [`crate::condition`].
        condition: Symbol<'a>,
        description: Option<&'a str>,
        info: Map<'a>,
    }
}

impl<'a> Error<'a> {
    #[must_use]
    pub fn new(condition: Symbol<'a>, description: &'a str) -> Self {
        Error {
            condition,
            description: Some(description),
            info: Map::default(),
        }
    }
}
