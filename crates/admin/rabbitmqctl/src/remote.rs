//! A node on another machine, which is asked at its port for the cluster, with the cookie.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::time::Duration;

use api::client::read_answer;
use api::node::{is_misnamed, rabbitmq_name};
use api::request::ControlRequest;
use api::socket::HALT;
use config::host_name;
use links::{LinkError, LinkErrorKind, LinkIdentity, LinkSecret, LinkStream, TOOL_OPENING};
use serde_json::Value;

use super::failure::AskError;

const DIAL_MAX: Duration = Duration::from_secs(5);
const REDIALS_MAX: usize = 3;
const SILENCE_MAX: Duration = Duration::from_secs(60);
const FRAME_BYTES_MAX: usize = 1 << 20;

pub(super) struct RemoteNode {
    /// As the operator has named it.
    pub name: String,
    /// Where it may be, the most likely first.
    pub addresses: Vec<String>,
    pub secret: LinkSecret,
    /// For errors.
    pub secret_source: String,
    /// The end of an error, about the node on this machine.
    pub note: String,
}

impl RemoteNode {
    pub fn host(&self) -> &str {
        let host = self
            .name
            .split_once('@')
            .map_or(&*self.name, |(_, host)| host);
        host.split_once(':').map_or(host, |(host, _port)| host)
    }

    /// Returns the rows and the result.
    pub fn ask(&self, request: &ControlRequest) -> Result<(Vec<Value>, Value), AskError> {
        let mut stream = self.open()?;
        let request = serde_json::to_vec(request).expect("plain data");
        stream
            .send(&request)
            .map_err(|error| self.unreachable(&error))?;
        let frame = Cursor::default();
        let mut lines = BufReader::new(AnswerFrames { stream, frame });
        // The first line answers the question for the kinds of errors.
        lines
            .skip_until(b'\n')
            .map_err(|error| AskError::NoNode(error.to_string()))?;
        let mut rows = Vec::new();
        let result = read_answer(&mut lines, &mut |row| rows.push(row))?;
        Ok((rows, result))
    }

    /// Has the node begin an orderly stop.
    pub fn halt(&self) -> Result<(), AskError> {
        let mut stream = self.open()?;
        let answer = stream.send(HALT).and_then(|()| stream.receive(0));
        answer.map(drop).map_err(|error| self.unreachable(&error))
    }

    /// Whether its port is open. A node that stops answers nobody, before it closes the port.
    pub fn listens(&self) -> bool {
        let mut dialled = self.addresses.iter().map(|address| self.dial(address));
        dialled.any(|stream| match stream {
            Ok(stream) => !is_misnamed(&self.name, &stream.peer().name),
            Err(error) => error.kind == LinkErrorKind::Lost,
        })
    }

    fn dial(&self, address: &str) -> Result<LinkStream, LinkError> {
        LinkStream::dial(
            address,
            &self.secret,
            &LinkIdentity::outsider(host_name()),
            DIAL_MAX,
        )
    }

    fn open(&self) -> Result<LinkStream, AskError> {
        let mut first_error = None;
        for address in &self.addresses {
            match self.open_at(address) {
                Ok(stream) => return Ok(stream),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.expect("a node has an address"))
    }

    /// A busy machine may miss the time for a greeting. Nothing is asked yet, so it can be repeated.
    fn dial_patiently(&self, address: &str) -> Result<LinkStream, LinkError> {
        let is_lost = |error: &LinkError| error.kind == LinkErrorKind::Lost;
        let mut dialled = self.dial(address);
        for _ in 0..REDIALS_MAX {
            if dialled.as_ref().is_err_and(is_lost) {
                dialled = self.dial(address);
            }
        }
        dialled
    }

    fn open_at(&self, address: &str) -> Result<LinkStream, AskError> {
        let mut stream = self
            .dial_patiently(address)
            .map_err(|error| self.unreachable(&error))?;
        if is_misnamed(&self.name, &stream.peer().name) {
            let other = rabbitmq_name(&stream.peer().name);
            return Err(AskError::NoNode(format!(
                "the node that answers at {address} is {other}{}",
                self.note
            )));
        }
        let answer = stream
            .send(TOOL_OPENING)
            .and_then(|()| stream.receive(FRAME_BYTES_MAX));
        if !answer.map_err(|error| self.unreachable(&error))?.is_empty() {
            let why = "it takes no commands from other machines, perhaps because it is older; run the command there";
            return Err(AskError::NoNode(why.into()));
        }
        stream.set_timeout(SILENCE_MAX);
        Ok(stream)
    }

    fn unreachable(&self, error: &LinkError) -> AskError {
        let (address, source) = (&self.addresses[0], &self.secret_source);
        AskError::NoNode(match error.kind {
            LinkErrorKind::WrongSecret => format!(
                "TCP connection succeeded but authentication failed: the Erlang cookie of {source} is not that of \
                 the node{}",
                self.note
            ),
            _ => format!("{address} does not answer: {error}{}", self.note),
        })
    }
}

/// The bytes of an answer.
struct AnswerFrames {
    stream: LinkStream,
    frame: Cursor<Vec<u8>>,
}

impl Read for AnswerFrames {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.frame.fill_buf()?.is_empty() {
            self.frame = Cursor::new(
                self.stream
                    .receive(FRAME_BYTES_MAX)
                    .map_err(io::Error::other)?,
            );
        }
        self.frame.read(buffer)
    }
}
