//! A connection that reads one stream whole: its messages, and the chunks and trailers in which RabbitMQ keeps stored
//! offsets and sequences.
//!
//! Caveat: the caller sends heartbeats.

use crate::chunk::{StreamChunk, WRONG_CHECKSUM};
use crate::client::{StreamClient, StreamLogin};
use crate::code::{StreamCode, StreamKey};
use crate::frame::{OffsetSpec, StreamFrame, StreamRequest, StreamResponse};
use crate::list::StreamList;

/// RabbitMQ sends a chunk whole, whatever size of frames was negotiated.
const FRAME_BYTES_MAX: u32 = 256 << 20;
/// In chunks, which often have one message.
const CREDIT: u16 = 500;
const SUBSCRIPTION: u8 = 0;

#[derive(Debug)]
pub enum SubscriberEvent<'a> {
    Opened,
    Subscribed,
    /// Its checksum is right. It may begin before the offset of the subscription.
    Chunk {
        chunk: StreamChunk<'a>,
        trailer: &'a [u8],
    },
    /// This node has no replica of the stream. The leader is at this host and port.
    Elsewhere(&'a str, u16),
    /// The answer to [`StreamSubscriber::ask_last_chunk`]: its first offset, unless the stream is empty.
    LastChunk(Option<u64>),
}

pub struct StreamSubscriber {
    pub client: StreamClient,
    stream: String,
    input: Vec<u8>,
    consumed: usize,
}

impl StreamSubscriber {
    pub fn connect(login: &StreamLogin<'_>, stream: &str, start: OffsetSpec) -> StreamSubscriber {
        let mut client = StreamClient::connect(login);
        client.request(StreamRequest::Subscribe {
            subscription: SUBSCRIPTION,
            stream,
            start,
            credit: CREDIT,
            properties: StreamList::of(&[("chunk_selector", "all")]),
        });
        StreamSubscriber {
            client,
            stream: stream.to_owned(),
            input: Vec::new(),
            consumed: 0,
        }
    }

    /// RabbitMQ answers from 3.11 on.
    pub fn ask_last_chunk(&mut self) {
        let stream = &*self.stream;
        self.client.request(StreamRequest::StreamStats { stream });
    }

    pub fn receive(&mut self, bytes: &[u8]) {
        self.input.drain(..std::mem::take(&mut self.consumed));
        self.input.extend_from_slice(bytes);
    }

    /// The bytes that wait for [`Self::poll`]; 0 while their first frame is incomplete.
    pub fn waiting_bytes(&self) -> usize {
        let input = self.input.split_at(self.consumed).1;
        match StreamFrame::size(input) {
            Some(size) if size <= input.len() || size > FRAME_BYTES_MAX as usize => input.len(),
            Some(_) | None => 0,
        }
    }

    /// `None` if more input is needed. An error ends the connection, and quotes no bytes of the peer.
    pub fn poll(&mut self) -> Result<Option<SubscriberEvent<'_>>, String> {
        loop {
            let input = self.input.split_at(self.consumed).1;
            let decoded = StreamFrame::decode(input, FRAME_BYTES_MAX);
            let decoded = decoded.map_err(|error| format!("no stream protocol: {error}"))?;
            let Some((frame, size)) = decoded else {
                return Ok(None);
            };
            self.consumed += size;
            self.client.handle(&frame);
            if let Some(code) = self.client.refusal() {
                return Err(format!("the peer has refused the connection: {code}"));
            }
            let event = match frame {
                StreamFrame::Deliver {
                    chunk,
                    committed_chunk,
                    ..
                } => {
                    if !chunk.is_intact() {
                        return Err(WRONG_CHECKSUM.to_string());
                    }
                    let (subscription, credit) = (SUBSCRIPTION, 1);
                    self.client.send(&StreamFrame::Credit {
                        subscription,
                        credit,
                    });
                    let head = StreamChunk::head_bytes(1 + u16::from(committed_chunk.is_some()));
                    let trailer = input.get(head + chunk.data.len()..size).unwrap_or_default();
                    Some(SubscriberEvent::Chunk { chunk, trailer })
                }
                StreamFrame::MetadataUpdate { code, .. } => {
                    return Err(format!("the peer has ended the subscription: {code}"));
                }
                StreamFrame::Response(
                    _,
                    StreamResponse::Code(StreamKey::Subscribe, StreamCode::STREAM_NOT_AVAILABLE),
                ) => {
                    let names = [&*self.stream];
                    let streams = StreamList::of(&names);
                    self.client.request(StreamRequest::Metadata { streams });
                    None
                }
                StreamFrame::Response(_, response) => event_of(response)?,
                _ => None,
            };
            if event.is_some() {
                return Ok(event);
            }
        }
    }
}

fn event_of(response: StreamResponse<'_>) -> Result<Option<SubscriberEvent<'_>>, String> {
    let refused = |code| format!("the peer does not give the stream: {code}");
    Ok(Some(match response {
        StreamResponse::Metadata { brokers, streams } => {
            let leader = streams.iter().next().map(|it| it.leader);
            let leader = brokers.iter().find(|it| Some(it.reference) == leader);
            let place = leader.and_then(|it| Some((it.host, u16::try_from(it.port).ok()?)));
            let (host, port) = place.ok_or_else(|| refused(StreamCode::STREAM_NOT_AVAILABLE))?;
            SubscriberEvent::Elsewhere(host, port)
        }
        // The answer to Metadata follows.
        StreamResponse::StreamStats {
            code: StreamCode::STREAM_NOT_AVAILABLE,
            ..
        } => return Ok(None),
        _ if !response.code().is_ok() => return Err(refused(response.code())),
        StreamResponse::Open { .. } => SubscriberEvent::Opened,
        StreamResponse::Code(StreamKey::Subscribe, _) => SubscriberEvent::Subscribed,
        StreamResponse::StreamStats { stats, .. } => {
            let last = stats.iter().find(|(name, _)| *name == "committed_chunk_id");
            SubscriberEvent::LastChunk(last.and_then(|(_, offset)| offset.try_into().ok()))
        }
        _ => return Ok(None),
    }))
}
