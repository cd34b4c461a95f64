//! A blocking client of the stream protocol.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

use stream::{
    OffsetSpec, StreamClient, StreamCode, StreamFrame, StreamList, StreamLogin, StreamRequest,
    StreamResponse,
};

use crate::holding_consumer::listener;
use crate::waiting::dial;

pub struct BlockingStream<S = TcpStream> {
    socket: S,
    pub client: StreamClient,
    /// `host:port`, from the answer to Open.
    pub advertised: String,
}

impl BlockingStream {
    pub fn guest(dir: &Path, name: &str) -> BlockingStream {
        let login = StreamLogin {
            properties: &[("connection_name", name)],
            ..StreamLogin::GUEST
        };
        BlockingStream::open(dial(listener(dir, "stream")), &login)
    }
}

impl<S: Read + Write> BlockingStream<S> {
    pub fn open(socket: S, login: &StreamLogin<'_>) -> BlockingStream<S> {
        let (client, advertised) = (StreamClient::connect(login), String::new());
        let mut own = BlockingStream {
            socket,
            client,
            advertised,
        };
        own.advertised = own.expect(|frame| match frame {
            StreamFrame::Response(_, StreamResponse::Open { properties, .. }) => {
                let parts =
                    ["advertised_host", "advertised_port"].map(|it| properties.get(it).unwrap());
                Some(parts.join(":"))
            }
            _ => None,
        });
        own
    }

    /// Skips frames until `take` returns something.
    pub fn expect<T>(&mut self, mut take: impl FnMut(StreamFrame<'_>) -> Option<T>) -> T {
        let mut buffer = [0; 4096];
        loop {
            while let Some(frame) = self.client.poll().unwrap() {
                if let Some(taken) = take(frame) {
                    return taken;
                }
            }
            self.socket
                .write_all(&std::mem::take(self.client.output()))
                .unwrap();
            let count = self.socket.read(&mut buffer).unwrap();
            assert!(count > 0, "closed: {:?}", self.client.refusal());
            self.client.receive(&buffer[..count]);
        }
    }

    pub fn ask(&mut self, request: StreamRequest<'_>) -> StreamCode {
        let id = self.client.request(request);
        self.expect(|frame| match frame {
            StreamFrame::Response(of, response) if of == id => Some(response.code()),
            _ => None,
        })
    }

    /// Declares publisher 0, and waits for the confirms of messages with the ids from 1.
    pub fn publish(&mut self, stream: &str, name: &str, count: u64) {
        let publisher = 0;
        assert!(
            self.ask(StreamRequest::DeclarePublisher {
                publisher,
                name,
                stream
            })
            .is_ok()
        );
        self.client
            .publish(publisher, 1, (0..count).map(|_| &b"x"[..]));
        self.expect(|frame| match frame {
            StreamFrame::PublishConfirm { ids, .. } => ids.iter().find(|id| *id == count),
            _ => None,
        });
    }

    /// From offset 1 on, without credit.
    pub fn subscribe(&mut self, stream: &str, properties: &[(&str, &str)]) {
        let subscribe = StreamRequest::Subscribe {
            subscription: 7,
            stream,
            start: OffsetSpec::Offset(1),
            credit: 0,
            properties: StreamList::of(properties),
        };
        assert!(self.ask(subscribe).is_ok());
    }

    pub fn store_offset(&mut self, stream: &str, name: &str, offset: u64) {
        self.client.send(&StreamFrame::StoreOffset {
            name,
            stream,
            offset,
        });
        assert_eq!(self.stored_offset(stream, name), Some(offset));
    }

    pub fn stored_offset(&mut self, stream: &str, name: &str) -> Option<u64> {
        self.client
            .request(StreamRequest::QueryOffset { name, stream });
        self.expect(|frame| match frame {
            StreamFrame::Response(_, StreamResponse::QueryOffset { code, offset }) => {
                Some(code.is_ok().then_some(offset))
            }
            _ => None,
        })
    }
}
