//! The words of the stream protocol in transcripts. Commands that are joined by `; ` are sent at once.
//!
//! | command | words |
//! |---|---|
//! | `connect` | `raw` sends nothing; otherwise `user=` and `vhost=` |
//! | `publish ID` | entries: `7=text`, `7=filter/text`, or a batch `7=gzip[a,b]`; `x*9` is a text of 9 bytes |
//! | `subscribe ID STREAM START CREDIT` | `name=value` pairs. START: `first`, `last`, `next`, `7`, or a time `@7` |
//! | `answer` | the oldest open ConsumerUpdate, with a START or without |
//! | `create-super NAME` | partitions as `stream/key`, and arguments |
//!
//! [`StreamPeer::encode`] has the others.

use broker::id::SessionId;
use stream::{
    OffsetSpec, StreamBatch, StreamBody, StreamCode, StreamCodec, StreamEntry, StreamFrame,
    StreamKey, StreamList, StreamPublishWriter, StreamRequest, StreamResponse, StreamVersions,
};

use crate::harness::GatewayHarness;
use crate::stream_client::StreamPeer;
use crate::transcript::TranscriptClient;
use crate::transcript_words::{TranscriptLine, TranscriptWords};

/// Longer lists are shown by their ends.
const ITEMS_SHOWN_MAX: usize = 12;

impl TranscriptClient for StreamPeer {
    fn session(&self) -> SessionId {
        self.session
    }

    fn perform(&mut self, world: &mut GatewayHarness, commands: &str) {
        let bytes = self.encode(commands);
        world.send(self.session, &bytes);
        world.run_due();
    }

    fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        self.frames(world)
    }
}

impl StreamPeer {
    pub fn connect(world: &mut GatewayHarness, words: &mut TranscriptWords<'_>) -> StreamPeer {
        match words.has("raw") {
            true => StreamPeer::dial(world),
            false => StreamPeer::open_as(
                world,
                words.value("user").unwrap_or("guest"),
                words.value("vhost").unwrap_or("/"),
            ),
        }
    }

    pub fn encode(&mut self, commands: &str) -> Vec<u8> {
        let mut out = Vec::new();
        for command in commands.split("; ") {
            let line = TranscriptLine::of(command);
            let words = &mut line.words();
            match words.word() {
                "publish" => publish(words, &mut out),
                "bytes" => out.extend(words.rest().concat().as_bytes().chunks(2).map(hex)),
                "answer" => {
                    let (code, start) = (StreamCode::OK, words.next_if_any().map(start));
                    let correlation = self.updates.pop_front().expect("an open update");
                    StreamFrame::Response(
                        correlation,
                        StreamResponse::ConsumerUpdate { code, start },
                    )
                    .encode(&mut out);
                }
                "close-ok" => {
                    StreamFrame::Response(1, StreamResponse::Code(StreamKey::Close, StreamCode::OK))
                        .encode(&mut out)
                }
                "heartbeat" => StreamFrame::Heartbeat.encode(&mut out),
                "tune" => StreamFrame::Tune {
                    frame_bytes_max: words.number(),
                    heartbeat_seconds: words.number(),
                }
                .encode(&mut out),
                "credit" => StreamFrame::Credit {
                    subscription: words.number(),
                    credit: words.number(),
                }
                .encode(&mut out),
                "store" => StreamFrame::StoreOffset {
                    stream: words.word(),
                    name: words.word(),
                    offset: words.number(),
                }
                .encode(&mut out),
                verb => request(verb, words, &mut out),
            }
            words.finish();
        }
        out
    }
}

fn hex(digits: &[u8]) -> u8 {
    u8::from_str_radix(&String::from_utf8_lossy(digits), 16).expect("hexadecimal digits")
}

fn request(verb: &str, words: &mut TranscriptWords<'_>, out: &mut Vec<u8>) {
    use StreamRequest as Request;
    let pairs = words.pairs();
    let pairs = StreamList::of(&pairs);
    let (secret, names, keys): (String, Vec<&str>, Vec<&str>);
    let request = match verb {
        "properties" => Request::PeerProperties { properties: pairs },
        "mechanisms" => Request::SaslHandshake,
        "login" => {
            secret = format!("\0{}\0{}", words.word(), words.word());
            Request::SaslAuthenticate {
                mechanism: "PLAIN",
                data: secret.as_bytes(),
            }
        }
        "sasl" => Request::SaslAuthenticate {
            mechanism: words.word(),
            data: words.next_if_any().unwrap_or_default().as_bytes(),
        },
        "open" => Request::Open {
            vhost: words.word(),
        },
        "close" => Request::Close {
            code: StreamCode::OK,
            reason: "done",
        },
        "versions" => Request::ExchangeCommandVersions {
            versions: StreamList::of(&[StreamVersions {
                key: StreamKey::Deliver as u16,
                min: 1,
                max: 2,
            }]),
        },
        "create" => Request::Create {
            stream: words.word(),
            arguments: pairs,
        },
        "delete" => Request::Delete {
            stream: words.word(),
        },
        "create-super" => {
            let super_stream = words.word();
            let partitions = words.rest();
            names = partitions
                .iter()
                .filter_map(|it| it.split('/').next())
                .collect();
            keys = partitions
                .iter()
                .filter_map(|it| it.split('/').nth(1))
                .collect();
            Request::CreateSuperStream {
                super_stream,
                partitions: StreamList::of(&names),
                keys: StreamList::of(&keys),
                arguments: pairs,
            }
        }
        "delete-super" => Request::DeleteSuperStream {
            super_stream: words.word(),
        },
        "metadata" => {
            names = words.rest();
            Request::Metadata {
                streams: StreamList::of(&names),
            }
        }
        "route" => Request::Route {
            super_stream: words.word(),
            key: words.word(),
        },
        "partitions" => Request::Partitions {
            super_stream: words.word(),
        },
        "publisher" => Request::DeclarePublisher {
            publisher: words.number(),
            stream: words.word(),
            name: words.next_if_any().unwrap_or_default(),
        },
        "delete-publisher" => Request::DeletePublisher {
            publisher: words.number(),
        },
        "sequence" => Request::QueryPublisherSequence {
            stream: words.word(),
            name: words.word(),
        },
        "subscribe" => Request::Subscribe {
            subscription: words.number(),
            stream: words.word(),
            start: start(words.word()),
            credit: words.number(),
            properties: pairs,
        },
        "unsubscribe" => Request::Unsubscribe {
            subscription: words.number(),
        },
        "offset" => Request::QueryOffset {
            stream: words.word(),
            name: words.word(),
        },
        "stats" => Request::StreamStats {
            stream: words.word(),
        },
        "resolve" => Request::ResolveOffsetSpec {
            stream: words.word(),
            start: start(words.word()),
            properties: pairs,
        },
        other => panic!("unknown word {other:?}"),
    };
    StreamFrame::Request(7, request).encode(out);
}

fn start(word: &str) -> OffsetSpec {
    match (word, word.strip_prefix('@')) {
        ("first", _) => OffsetSpec::First,
        ("last", _) => OffsetSpec::Last,
        ("next", _) => OffsetSpec::Next,
        (_, Some(time)) => OffsetSpec::Timestamp(time.parse().expect("a time")),
        (offset, None) => OffsetSpec::Offset(offset.parse().expect("an offset")),
    }
}

fn publish(words: &mut TranscriptWords<'_>, out: &mut Vec<u8>) {
    let (publisher, entries) = (words.number(), words.pairs());
    let has_filters = entries.iter().any(|(_, text)| text.contains('/'));
    let mut writer = StreamPublishWriter::begin(out, publisher, has_filters);
    for (id, text) in entries {
        let (filter, text) = text.split_once('/').map_or((None, text), |(filter, text)| {
            (Some(filter.as_bytes()), text)
        });
        let (mut buffer, message) = (Vec::new(), expanded(text));
        let body = match text.strip_suffix(']').and_then(|it| it.split_once('[')) {
            None => StreamBody::Message(&message),
            Some((codec, texts)) => StreamBody::Batch(batch(codec, texts, &mut buffer)),
        };
        writer.push(
            out,
            &StreamEntry {
                id: id.parse().expect("an id"),
                filter,
                body,
            },
        );
    }
    writer.finish(out);
}

/// After a codec, `+1` announces one message more than the batch has, and `-1` one byte less.
fn batch<'a>(codec: &str, texts: &str, buffer: &'a mut Vec<u8>) -> StreamBatch<'a> {
    let is_named = |it: &StreamCodec| codec.starts_with(&format!("{it:?}").to_lowercase());
    let known = StreamCodec::ALL
        .into_iter()
        .find(is_named)
        .expect("a codec");
    let messages = Vec::from_iter(texts.split(',').map(expanded));
    let mut batch = StreamBatch::pack(known, messages.iter().map(Vec::as_slice), buffer);
    batch.count += u16::from(codec.ends_with("+1"));
    batch.unpacked_bytes -= u32::from(codec.ends_with("-1"));
    batch
}

fn expanded(text: &str) -> Vec<u8> {
    let repeated = text
        .split_once('*')
        .and_then(|(text, count)| Some(text.repeat(count.parse().ok()?)));
    repeated.unwrap_or_else(|| text.to_owned()).into_bytes()
}

/// Items with a space before each.
fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items = Vec::from_iter(items.into_iter().map(|it| format!(" {}", it.to_string())));
    match &items[..] {
        [first, .., last] if items.len() > ITEMS_SHOWN_MAX => {
            format!("{first} …{last} ({})", items.len())
        }
        all => all.concat(),
    }
}

fn shown_code(code: StreamCode) -> String {
    if code.is_ok() {
        "ok".to_owned()
    } else {
        format!("{:#04x}", code.0)
    }
}

fn shown_message(bytes: &[u8]) -> String {
    match bytes {
        [first, rest @ ..] if rest.len() > 8 && rest.iter().all(|it| it == first) => {
            format!("{}*{}", char::from(*first), bytes.len())
        }
        _ => bytes.escape_ascii().to_string(),
    }
}

pub fn describe(frame: &StreamFrame<'_>) -> String {
    match *frame {
        StreamFrame::Response(_, response) => describe_response(response),
        StreamFrame::PublishConfirm { publisher, ids } => {
            format!("confirm {publisher}:{}", listed(ids))
        }
        StreamFrame::PublishError { publisher, errors } => {
            format!(
                "error {publisher}:{}",
                listed(
                    errors
                        .iter()
                        .map(|(id, code)| format!("{id}={}", shown_code(code)))
                )
            )
        }
        StreamFrame::Deliver {
            subscription,
            committed_chunk,
            chunk,
        } => {
            let messages = chunk.messages().expect("an intact chunk");
            let committed = listed(committed_chunk.map(|it| format!("committed={it}")));
            let texts = listed(messages.iter().map(|(_, bytes)| shown_message(bytes)));
            format!(
                "deliver {subscription} @{}{texts}{committed}",
                chunk.first_offset
            )
        }
        StreamFrame::CreditError { code, subscription } => {
            format!("credit {subscription} {}", shown_code(code))
        }
        StreamFrame::MetadataUpdate { code, stream } => {
            format!("lost {stream} {}", shown_code(code))
        }
        StreamFrame::Tune {
            frame_bytes_max,
            heartbeat_seconds,
        } => format!("tune {frame_bytes_max} {heartbeat_seconds}"),
        StreamFrame::Heartbeat => "heartbeat".to_owned(),
        StreamFrame::Request(
            _,
            StreamRequest::ConsumerUpdate {
                subscription,
                is_active,
            },
        ) => {
            format!(
                "update {subscription} {}",
                if is_active { "active" } else { "inactive" }
            )
        }
        StreamFrame::Request(_, StreamRequest::Close { code, reason }) => {
            format!("close {} {reason}", shown_code(code))
        }
        StreamFrame::Request(..)
        | StreamFrame::Publish(_)
        | StreamFrame::Credit { .. }
        | StreamFrame::StoreOffset { .. } => {
            panic!("only clients send {frame:?}")
        }
    }
}

fn describe_response(response: StreamResponse<'_>) -> String {
    use StreamResponse as Response;
    let pair = |(name, value): (&str, &str)| format!("{name}={value}");
    let details = match response {
        Response::Code(..) | Response::ConsumerUpdate { .. } => String::new(),
        Response::QueryPublisherSequence {
            sequence: number, ..
        }
        | Response::QueryOffset { offset: number, .. }
        | Response::ResolveOffsetSpec { offset: number, .. } => format!(" {number}"),
        Response::Metadata { brokers, streams } => {
            listed(
                brokers
                    .iter()
                    .map(|it| format!("{}={}:{}", it.reference, it.host, it.port)),
            ) + &listed(streams.iter().map(|it| {
                format!(
                    "{}={},{},{}",
                    it.stream,
                    shown_code(it.code),
                    it.leader,
                    it.replicas.len()
                )
            }))
        }
        Response::PeerProperties { properties, .. } => listed(
            properties
                .iter()
                .filter(|(name, _)| *name == "product")
                .map(pair),
        ),
        Response::Open { properties, .. } => listed(properties.iter().map(pair)),
        Response::SaslHandshake {
            mechanisms: names, ..
        }
        | Response::Route { streams: names, .. }
        | Response::Partitions { streams: names, .. } => listed(names),
        Response::SaslAuthenticate { challenge, .. } => {
            listed((!challenge.is_empty()).then(|| challenge.escape_ascii()))
        }
        Response::ExchangeCommandVersions { versions, .. } => listed(
            versions
                .iter()
                .filter(|it| it.max > 1)
                .map(|it| format!("{}={}..{}", it.key, it.min, it.max)),
        ),
        Response::StreamStats { stats, .. } => {
            listed(stats.iter().map(|(name, value)| format!("{name}={value}")))
        }
    };
    let mut name = String::new();
    for letter in format!("{:?}", response.key()).chars() {
        name.extend((letter.is_uppercase() && !name.is_empty()).then_some('-'));
        name.push(letter.to_ascii_lowercase());
    }
    format!("{name} {}{details}", shown_code(response.code()))
}
