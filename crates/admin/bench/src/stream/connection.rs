//! A connection during setup, and the frames that end a run.

use ::stream::{StreamClient, StreamCode, StreamFrame, StreamLogin, StreamRequest};

use crate::options::BenchOptions;
use crate::socket::{Endpoint, SetupSocket};

#[derive(Clone)]
pub struct StreamDialer {
    pub options: BenchOptions,
    pub target: Endpoint,
}

pub struct StreamSetup {
    pub socket: SetupSocket,
    pub client: StreamClient,
}

impl StreamDialer {
    pub fn open(&self) -> Result<StreamSetup, String> {
        let socket = self.target.connect()?;
        let client = StreamClient::connect(&StreamLogin {
            user: self.options.user(),
            password: self.options.password(),
            vhost: &self.options.vhost,
            properties: &[("product", "troika bench")],
            frame_bytes_max: 0,
            heartbeat_seconds: 0,
        });
        let mut setup = StreamSetup { socket, client };
        let code = setup.exchange("the login", |_, client| {
            client
                .refusal()
                .or(client.is_open().then_some(StreamCode::OK))
        })?;
        match code.is_ok() {
            true => Ok(setup),
            false => Err(format!("the login is refused: {code}")),
        }
    }
}

impl StreamSetup {
    /// Fails unless the answer is OK or `tolerated`.
    pub fn request(
        &mut self,
        request: StreamRequest<'_>,
        tolerated: &[StreamCode],
    ) -> Result<(), String> {
        let (id, what) = (self.client.request(request), format!("{:?}", request.key()));
        let code = self.exchange(&what, |frame, _| match frame {
            StreamFrame::Response(answered, response) if *answered == id => Some(response.code()),
            _ => None,
        })?;
        match code.is_ok() || tolerated.contains(&code) {
            true => Ok(()),
            false => Err(format!("{what} is refused: {code}")),
        }
    }

    /// Sends the client's output, and reads until `answer` finds a code.
    fn exchange(
        &mut self,
        what: &str,
        answer: impl Fn(&StreamFrame<'_>, &StreamClient) -> Option<StreamCode>,
    ) -> Result<StreamCode, String> {
        let client = &mut self.client;
        self.socket.out.append(client.output());
        self.socket.request(what, |input, out| {
            let mut consumed = 0;
            while let Some((frame, size)) = next_frame(&input[consumed..])? {
                consumed += size;
                client.handle(&frame);
                out.append(client.output());
                if let Some(code) = answer(&frame, client) {
                    return Ok((consumed, Some(code)));
                }
            }
            Ok((consumed, None))
        })
    }

    pub fn close(mut self) {
        write_close(&mut self.socket.out);
        self.socket.close();
    }
}

/// The first frame of the input, and its size. One that ends the connection, a publisher or a subscription is an error.
pub fn next_frame(input: &[u8]) -> Result<Option<(StreamFrame<'_>, usize)>, String> {
    let decoded = StreamFrame::decode(input, 0).map_err(|error| error.to_string())?;
    match decoded.map(|(frame, _)| frame) {
        Some(StreamFrame::Request(_, StreamRequest::Close { code, reason })) => Err(format!(
            "the broker closes the connection: {code}: {reason}"
        )),
        Some(StreamFrame::MetadataUpdate { code, stream }) => {
            Err(format!("stream {stream:?}: {code}"))
        }
        Some(StreamFrame::CreditError { code, .. }) => Err(format!("credit is refused: {code}")),
        _ => Ok(decoded),
    }
}

pub fn write_close(out: &mut Vec<u8>) {
    let close = StreamRequest::Close {
        code: StreamCode::OK,
        reason: "OK",
    };
    StreamFrame::Request(u32::MAX, close).encode(out);
}
