//! Random values in random encodings, written without the codec, and random performatives. `fuzz/oracle` uses them, too.

use amqp10::*;
use support::Rng;

/// Draws values and performatives.
pub struct Amqp10Random {
    pub rng: Rng,
}

/// Format codes of fixed width, with their widths.
const FIXED: [(u8, usize); 24] = [
    (0x40, 0),
    (0x41, 0),
    (0x42, 0),
    (0x43, 0),
    (0x44, 0),
    (0x45, 0),
    (0x50, 1),
    (0x51, 1),
    (0x52, 1),
    (0x53, 1),
    (0x54, 1),
    (0x55, 1),
    (0x60, 2),
    (0x61, 2),
    (0x70, 4),
    (0x71, 4),
    (0x72, 4),
    (0x74, 4),
    (0x80, 8),
    (0x81, 8),
    (0x82, 8),
    (0x83, 8),
    (0x84, 8),
    (0x94, 16),
];
const OTHERS: [u8; 15] = [
    0x56, 0x73, 0x98, 0xa0, 0xb0, 0xa1, 0xb1, 0xa3, 0xb3, 0xc0, 0xd0, 0xc1, 0xd1, 0xe0, 0xf0,
];
const MAP: Map<'static> = Map::of(&[
    (Value::Symbol("a"), Value::Long(-300)),
    (Value::Symbol("b"), Value::String("ä")),
]);

impl Amqp10Random {
    pub fn new(seed: u64) -> Amqp10Random {
        Amqp10Random {
            rng: Rng::new(seed),
        }
    }

    pub fn value(&mut self, depth: usize) -> Vec<u8> {
        loop {
            let described = depth > 0 && self.rng.index(8) == 0;
            let code = self.code(depth);
            if let Some(data) = self.data(code, depth) {
                let descriptor: &[u8] = if described {
                    self.rng.choose(&[&b"\x00\x53\x99"[..], b"\x00\xa3\x01x"])
                } else {
                    &[]
                };
                return [descriptor, &[code], &data].concat();
            }
        }
    }

    fn code(&mut self, depth: usize) -> u8 {
        match self.rng.index(2) {
            0 => self.rng.choose(&FIXED).0,
            _ => self.rng.choose(&OTHERS[..if depth == 0 { 9 } else { 15 }]),
        }
    }

    /// `None` if the size does not fit the code.
    fn data(&mut self, code: u8, depth: usize) -> Option<Vec<u8>> {
        let number = |n: usize| match code & 0x10 {
            0 => u8::try_from(n).ok().map(|n| vec![n]),
            _ => Some((n as u32).to_be_bytes().to_vec()),
        };
        let count = self.rng.index(4);
        let content = match code {
            0x56 => return Some(vec![self.rng.choose(&[0, 1])]),
            0x73 => {
                return Some(
                    u32::from(self.rng.choose(&['a', '🙂']))
                        .to_be_bytes()
                        .to_vec(),
                );
            }
            0x98 => return Some(vec![count as u8; 16]),
            ..0xa0 => {
                let width = FIXED.iter().find(|fixed| fixed.0 == code)?.1;
                // None of these bytes makes a NaN.
                return Some(
                    (0..width)
                        .map(|_| self.rng.choose(&[0, 0, 1, 0x7e, 0x80, 0xfe]))
                        .collect(),
                );
            }
            0xa0..0xc0 => vec![b'a'; self.rng.choose(&[0, 1, 5, 250, 255, 256])],
            0xc0 | 0xd0 => [
                number(count)?,
                (0..count).flat_map(|_| self.value(depth - 1)).collect(),
            ]
            .concat(),
            0xc1 | 0xd1 => {
                let entry = |key| [vec![0x50, key as u8], self.value(depth - 1)].concat();
                [number(2 * count)?, (0..count).flat_map(entry).collect()].concat()
            }
            _ => {
                let element = self.code(depth - 1);
                let elements: Option<Vec<_>> =
                    (0..count).map(|_| self.data(element, depth - 1)).collect();
                [number(count)?, vec![element], elements?.concat()].concat()
            }
        };
        Some([number(content.len())?, content].concat())
    }

    fn flag(&mut self) -> bool {
        self.rng.index(2) == 0
    }

    fn number(&mut self) -> u32 {
        self.rng.choose(&[0, 1, 255, 256, 70_000, u32::MAX])
    }

    fn maybe<T>(&mut self, make: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.flag().then(|| make(self))
    }

    fn text(&mut self) -> &'static str {
        self.rng
            .choose(&["", "a", "/queues/ä", str::from_utf8(&[b'x'; 300]).unwrap()])
    }

    fn map(&mut self) -> Map<'static> {
        self.rng.choose(&[Map::default(), MAP])
    }

    fn symbols(&mut self) -> Symbols<'static> {
        Symbols::of(self.rng.choose(&[&[][..], &["a"], &["b", "cd"]]))
    }

    fn error(&mut self) -> Option<Error<'static>> {
        self.maybe(|r| Error {
            condition: r.rng.choose(&[condition::NOT_FOUND, condition::STOLEN]),
            description: r.maybe(Self::text),
            info: r.map(),
        })
    }

    fn outcome(&mut self) -> Outcome<'static> {
        match self.rng.index(5) {
            0 => Outcome::Accepted,
            1 => Outcome::Released,
            2 => Outcome::Rejected(Rejected {
                error: self.error(),
            }),
            3 => Outcome::Declared(Declared { txn_id: b"t" }),
            _ => Outcome::Modified(Modified {
                delivery_failed: self.flag(),
                undeliverable_here: self.flag(),
                message_annotations: self.map(),
            }),
        }
    }

    fn state(&mut self) -> DeliveryState<'static> {
        match self.rng.index(4) {
            0 => DeliveryState::Received(Received {
                section_number: self.number(),
                section_offset: self.number().into(),
            }),
            1 => DeliveryState::Transactional(TransactionalState {
                txn_id: b"t",
                outcome: self.maybe(Self::outcome),
            }),
            _ => self.outcome().into(),
        }
    }

    fn source(&mut self) -> Source<'static> {
        Source {
            address: self.maybe(Self::text),
            durable: self.rng.choose(&[
                TerminusDurability::None,
                TerminusDurability::Configuration,
                TerminusDurability::UnsettledState,
            ]),
            expiry_policy: self.rng.choose(&[
                ExpiryPolicy::LinkDetach,
                ExpiryPolicy::SessionEnd,
                ExpiryPolicy::ConnectionClose,
                ExpiryPolicy::Never,
            ]),
            timeout: self.number(),
            dynamic: self.flag(),
            dynamic_node_properties: self.map(),
            distribution_mode: self.maybe(|_| Symbol("copy")),
            filter: Map::default(),
            default_outcome: self.maybe(Self::outcome),
            outcomes: self.symbols(),
            capabilities: self.symbols(),
        }
    }

    fn target(&mut self) -> TargetOrCoordinator<'static> {
        if self.rng.index(4) == 0 {
            return TargetOrCoordinator::Coordinator(Coordinator {
                capabilities: Symbols::of(&[LOCAL_TRANSACTIONS]),
            });
        }
        let Source {
            address,
            durable,
            expiry_policy,
            timeout,
            dynamic,
            dynamic_node_properties,
            capabilities,
            ..
        } = self.source();
        Target {
            address,
            durable,
            expiry_policy,
            timeout,
            dynamic,
            dynamic_node_properties,
            capabilities,
        }
        .into()
    }

    pub fn performative(&mut self) -> Performative<'static> {
        let r = self;
        let role = r.rng.choose(&[Role::Sender, Role::Receiver]);
        let rcv_settle_mode = r
            .rng
            .choose(&[ReceiverSettleMode::First, ReceiverSettleMode::Second]);
        let (handle, offered_capabilities, desired_capabilities, properties) =
            (r.number(), r.symbols(), r.symbols(), r.map());
        match r.rng.index(9) {
            0 => Performative::Open(Open {
                container_id: r.text(),
                hostname: r.maybe(Self::text),
                max_frame_size: r.number(),
                channel_max: r.number() as u16,
                idle_time_out: r.number(),
                outgoing_locales: r.symbols(),
                incoming_locales: r.symbols(),
                offered_capabilities,
                desired_capabilities,
                properties,
            }),
            1 => Performative::Begin(Begin {
                remote_channel: r.maybe(|r| r.number() as u16),
                next_outgoing_id: r.number(),
                incoming_window: r.number(),
                outgoing_window: r.number(),
                handle_max: r.number(),
                offered_capabilities,
                desired_capabilities,
                properties,
            }),
            2 => Performative::Attach(Attach {
                name: r.text(),
                handle,
                role,
                snd_settle_mode: r.rng.choose(&[
                    SenderSettleMode::Unsettled,
                    SenderSettleMode::Settled,
                    SenderSettleMode::Mixed,
                ]),
                rcv_settle_mode,
                source: r.maybe(Self::source),
                target: r.maybe(Self::target),
                unsettled: Map::default(),
                incomplete_unsettled: r.flag(),
                initial_delivery_count: r.maybe(Self::number),
                max_message_size: r.number().into(),
                offered_capabilities,
                desired_capabilities,
                properties,
            }),
            3 => Performative::Flow(Flow {
                next_incoming_id: r.maybe(Self::number),
                incoming_window: r.number(),
                next_outgoing_id: r.number(),
                outgoing_window: r.number(),
                handle: r.maybe(Self::number),
                delivery_count: r.maybe(Self::number),
                link_credit: r.maybe(Self::number),
                available: r.maybe(Self::number),
                drain: r.flag(),
                echo: r.flag(),
                properties,
            }),
            4 => Performative::Transfer(Transfer {
                handle,
                delivery_id: r.maybe(Self::number),
                delivery_tag: r.maybe(|_| &b"tag"[..]),
                message_format: r.maybe(Self::number),
                settled: r.maybe(Self::flag),
                more: r.flag(),
                rcv_settle_mode: r.maybe(|_| rcv_settle_mode),
                state: r.maybe(Self::state),
                resume: r.flag(),
                aborted: r.flag(),
                batchable: r.flag(),
            }),
            5 => Performative::Disposition(Disposition {
                role,
                first: r.number(),
                last: r.maybe(Self::number),
                settled: r.flag(),
                state: r.maybe(Self::state),
                batchable: r.flag(),
            }),
            6 => Performative::Detach(Detach {
                handle,
                closed: r.flag(),
                error: r.error(),
            }),
            7 => Performative::End(End { error: r.error() }),
            _ => Performative::Close(Close { error: r.error() }),
        }
    }
}
