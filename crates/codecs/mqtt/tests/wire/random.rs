//! Random valid packets.

use mqtt::MqttProperty::*;
use mqtt::*;
use support::Rng;

/// Draws packets.
pub struct MqttRandom {
    pub rng: Rng,
}

const TEXTS: [&str; 5] = [
    "",
    "a",
    "grüße",
    "\u{FEFF}🙂",
    "a text of some length, so that a few of them need two bytes",
];
const TOPICS: [&str; 5] = ["a", "/", "a/b.c", "$x/é/", "a b"];
const FILTERS: [&str; 6] = ["#", "+", "a/+/#", "/+/", "$x/é", "$share/g/+/a"];

impl MqttRandom {
    pub fn new(seed: u64) -> MqttRandom {
        MqttRandom {
            rng: Rng::new(seed),
        }
    }

    fn flag(&mut self) -> bool {
        self.rng.index(2) == 0
    }

    fn id(&mut self) -> u16 {
        (self.rng.next_u64() as u16).max(1)
    }

    fn qos(&mut self) -> Qos {
        self.rng
            .choose(&[Qos::AtMostOnce, Qos::AtLeastOnce, Qos::ExactlyOnce])
    }

    fn reason(&mut self, version: MqttVersion, codes: &[u8]) -> MqttReason {
        MqttReason(if version == MqttVersion::V5 {
            self.rng.choose(codes)
        } else {
            0
        })
    }

    /// Some of the candidates and some user properties, in any order.
    fn properties<'b>(
        &mut self,
        version: MqttVersion,
        candidates: &[MqttProperty<'_>],
        buffer: &'b mut Vec<u8>,
    ) -> MqttProperties<'b> {
        let mut chosen = Vec::new();
        if version == MqttVersion::V5 && self.rng.index(4) > 0 {
            chosen.extend(candidates.iter().filter(|_| self.flag()));
            chosen.extend(
                (0..self.rng.index(4))
                    .map(|_| User(self.rng.choose(&TEXTS), self.rng.choose(&TEXTS))),
            );
            chosen.sort_by_cached_key(|_| self.rng.next_u64());
        }
        MqttProperties::write(chosen, buffer)
    }

    fn message_properties(&mut self, last: MqttProperty<'static>) -> [MqttProperty<'static>; 6] {
        [
            PayloadFormat(self.flag().into()),
            MessageExpiry(self.rng.next_u64() as u32),
            ContentType(self.rng.choose(&TEXTS)),
            ResponseTopic(self.rng.choose(&TOPICS)),
            CorrelationData(b"\0\xFF"),
            last,
        ]
    }

    fn subscription_id(&mut self) -> MqttProperty<'static> {
        SubscriptionId(
            self.rng
                .choose(&[1, 127, 128, 16_384, 2_097_152, 268_435_455]),
        )
    }

    /// Calls `look` with a packet, and with the decoder that accepts it.
    pub fn packet(&mut self, version: MqttVersion, look: impl FnOnce(MqttPacket<'_>, MqttDecoder)) {
        let (mut first, mut second) = (Vec::new(), Vec::new());
        let is_v5 = version == MqttVersion::V5;
        let client = MqttDecoder::for_client(version, u32::MAX);
        let server = MqttDecoder {
            version: Some(version),
            ..MqttDecoder::for_server(u32::MAX)
        };
        let explanation = [ReasonString(self.rng.choose(&TEXTS))];
        let (packet, decoder) = match self.rng.index(if is_v5 { 13 } else { 12 }) {
            0 => {
                let connect = self.connect(version, &mut first, &mut second);
                (
                    MqttPacket::Connect(connect),
                    MqttDecoder::for_server(u32::MAX),
                )
            }
            1 => (
                MqttPacket::ConnAck(self.conn_ack(version, &mut first)),
                client,
            ),
            kind @ (2 | 3) => {
                let (last, decoder) = match kind {
                    2 => (TopicAlias(self.id()), server),
                    _ => (self.subscription_id(), client),
                };
                let (qos, candidates) = (self.qos(), self.message_properties(last));
                second.resize(self.rng.choose(&[0, 1, 100, 120, 16_380]), b'x');
                let publish = MqttPublish {
                    qos,
                    retain: self.flag(),
                    dup: qos > Qos::AtMostOnce && self.flag(),
                    id: if qos > Qos::AtMostOnce { self.id() } else { 0 },
                    properties: self.properties(version, &candidates, &mut first),
                    ..MqttPublish::new(self.rng.choose(&TOPICS), &second)
                };
                (MqttPacket::Publish(publish), decoder)
            }
            kind @ (4 | 5) => {
                let codes: &[u8] = if kind == 4 {
                    &[0, 0x10, 0x87, 0x97]
                } else {
                    &[0, 0x92]
                };
                let ack = MqttAck {
                    id: self.id(),
                    reason: self.reason(version, codes),
                    properties: self.properties(version, &explanation, &mut first),
                };
                let packet = match kind {
                    4 => self
                        .rng
                        .choose(&[MqttPacket::PubAck(ack), MqttPacket::PubRec(ack)]),
                    _ => self
                        .rng
                        .choose(&[MqttPacket::PubRel(ack), MqttPacket::PubComp(ack)]),
                };
                (packet, self.rng.choose(&[client, server]))
            }
            6 => {
                let filters =
                    Vec::from_iter((0..=self.rng.index(3)).map(|_| self.subscription(version)));
                let candidates = [self.subscription_id()];
                let subscribe = MqttSubscribe {
                    id: self.id(),
                    properties: self.properties(version, &candidates, &mut first),
                    filters: MqttSubscriptions::write(filters, &mut second),
                };
                (MqttPacket::Subscribe(subscribe), server)
            }
            7 => {
                let unsubscribe = MqttUnsubscribe {
                    id: self.id(),
                    properties: self.properties(version, &[], &mut first),
                    filters: MqttFilters::write(
                        (0..=self.rng.index(3)).map(|_| self.rng.choose(&FILTERS)),
                        &mut second,
                    ),
                };
                (MqttPacket::Unsubscribe(unsubscribe), server)
            }
            kind @ (8 | 9) => {
                let answer = MqttSubAck {
                    id: self.id(),
                    properties: self.properties(version, &explanation, &mut first),
                    reasons: match (kind, is_v5) {
                        (8, true) => &[2, 0x87, 0xA2],
                        (8, false) => &[0, 1, 2, 0x80],
                        (_, true) => &[0, 0x11],
                        (_, false) => &[],
                    },
                };
                (
                    if kind == 8 {
                        MqttPacket::SubAck(answer)
                    } else {
                        MqttPacket::UnsubAck(answer)
                    },
                    client,
                )
            }
            10 => self.rng.choose(&[
                (MqttPacket::PingReq, server),
                (MqttPacket::PingResp, client),
            ]),
            11 => {
                let candidates = [explanation[0], SessionExpiry(self.rng.next_u64() as u32)];
                let notice = MqttNotice {
                    reason: self.reason(version, &[0, 4, 0x81, 0x95]),
                    properties: self.properties(version, &candidates, &mut first),
                };
                (MqttPacket::Disconnect(notice), server)
            }
            _ => {
                let notice = MqttNotice {
                    reason: self.reason(version, &[0, 0x18, 0x19]),
                    properties: MqttProperties::write(
                        [AuthenticationData(b"\0"), AuthenticationMethod("m")],
                        &mut first,
                    ),
                };
                (MqttPacket::Auth(notice), server)
            }
        };
        look(packet, decoder);
    }

    fn subscription(&mut self, version: MqttVersion) -> (&'static str, MqttSubscriptionOptions) {
        let (filter, mut options) = (
            self.rng.choose(&FILTERS),
            MqttSubscriptionOptions::new(self.qos()),
        );
        if version == MqttVersion::V5 {
            options.no_local = split_shared(filter).0.is_none() && self.flag();
            options.retain_as_published = self.flag();
            options.retain_handling = self.rng.choose(&[
                RetainHandling::Always,
                RetainHandling::IfNew,
                RetainHandling::Never,
            ]);
        }
        (filter, options)
    }

    fn connect<'b>(
        &mut self,
        version: MqttVersion,
        first: &'b mut Vec<u8>,
        second: &'b mut Vec<u8>,
    ) -> MqttConnect<'b> {
        let candidates = self.message_properties(WillDelay(5));
        let will = MqttWill {
            topic: self.rng.choose(&TOPICS),
            payload: self.rng.choose(&TEXTS).as_bytes(),
            qos: self.qos(),
            retain: self.flag(),
            properties: self.properties(version, &candidates, second),
        };
        let candidates = [
            SessionExpiry(self.rng.next_u64() as u32),
            ReceiveMaximum(self.id()),
            MaximumPacketSize(70_000),
            TopicAliasMaximum(3),
            RequestResponseInformation(1),
            RequestProblemInformation(0),
            AuthenticationMethod("m"),
        ];
        let user = self.flag().then(|| self.rng.choose(&TEXTS));
        MqttConnect {
            clean_start: self.flag(),
            keep_alive_s: self.id(),
            will: self.flag().then_some(will),
            user,
            password: (self.flag() && (user.is_some() || version == MqttVersion::V5))
                .then_some(b"\0\xFF"),
            properties: self.properties(version, &candidates, first),
            ..MqttConnect::new(version, self.rng.choose(&TEXTS))
        }
    }

    fn conn_ack<'b>(&mut self, version: MqttVersion, buffer: &'b mut Vec<u8>) -> MqttConnAck<'b> {
        let candidates = [
            SessionExpiry(1),
            ReceiveMaximum(2),
            MaximumQos(1),
            RetainAvailable(0),
            MaximumPacketSize(3),
            AssignedClientId("id"),
            TopicAliasMaximum(4),
            ReasonString("why"),
            WildcardsAvailable(1),
            SubscriptionIdsAvailable(0),
            SharedAvailable(1),
            ServerKeepAlive(5),
            ResponseInformation("r"),
            ServerReference("s"),
        ];
        let reason = MqttReason(self.rng.choose(&[0, 0, 0x84, 0x85, 0x86, 0x87, 0x88]));
        MqttConnAck {
            session_present: version > MqttVersion::V31 && !reason.is_error() && self.flag(),
            reason,
            properties: self.properties(version, &candidates, buffer),
        }
    }
}
