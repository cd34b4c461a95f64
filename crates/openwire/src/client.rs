//! A small client without I/O, for the load generator, the simulations and the tests. It negotiates
//! the wire format, numbers the commands, and decodes what the server sends. The caller sends the
//! output buffer. It trusts the server; [`outgoing`](crate::outgoing) does not.

use crate::{
    BaseCommand, ConnectionId, ConnectionInfo, ConsumerId, JavaString, KeepAliveInfo,
    OpenwireCommand, OpenwireDecoder, OpenwireEncoder, OpenwireLimits, ProducerId, Received,
    SessionId, SessionInfo, WireFormatOptions, negotiate,
};

/// The only session of a client.
const SESSION: i64 = 1;

/// One connection with one session. See the module documentation.
pub struct OpenwireClient {
    pub sender: OpenwireSender,
    pub receiver: OpenwireReceiver,
}

/// The sending half of an [`OpenwireClient`].
pub struct OpenwireSender {
    /// The connection id. Other ids contain it.
    pub id: JavaString,
    /// The last command id.
    pub last_command: i32,
    pub(crate) encoder: OpenwireEncoder,
}

/// The receiving half of an [`OpenwireClient`].
pub struct OpenwireReceiver {
    options: WireFormatOptions,
    decoder: OpenwireDecoder,
    /// The start of an incomplete frame.
    unread: Vec<u8>,
}

impl OpenwireClient {
    /// Begins to negotiate the wire format. No command may be sent before the server's
    /// WireFormatInfo has arrived.
    pub fn connect(
        id: impl Into<JavaString>,
        options: WireFormatOptions,
        out: &mut Vec<u8>,
    ) -> OpenwireClient {
        let sender = OpenwireSender::greet(id.into(), &options, out);
        let receiver = OpenwireReceiver {
            options,
            decoder: OpenwireDecoder::new(OpenwireLimits::default()),
            unread: Vec::new(),
        };
        OpenwireClient { sender, receiver }
    }

    /// Like [`OpenwireClient::read`], but keeps an incomplete frame for the next call.
    pub fn receive<E: From<String>>(
        &mut self,
        bytes: &[u8],
        out: &mut Vec<u8>,
        handle: impl FnMut(OpenwireCommand<'_>, &mut OpenwireSender, &mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        let input = self.receiver.append(bytes);
        let done = self.read(&input, out, handle)?;
        self.receiver.keep(input, done);
        Ok(())
    }

    /// Reads bytes of the server and returns how many it has consumed. `handle` gets every command,
    /// the sending half and the output buffer. Malformed input is an error, described in words.
    pub fn read<E: From<String>>(
        &mut self,
        input: &[u8],
        out: &mut Vec<u8>,
        mut handle: impl FnMut(OpenwireCommand<'_>, &mut OpenwireSender, &mut Vec<u8>) -> Result<(), E>,
    ) -> Result<usize, E> {
        let mut done = 0;
        while let Some(received) = (self.receiver).next(&input[done..], &mut self.sender, out)? {
            done += received.consumed;
            if let Some(command) = received.command {
                handle(command, &mut self.sender, out)?;
            }
        }
        Ok(done)
    }
}

impl OpenwireReceiver {
    /// The unread bytes, followed by new ones. [`OpenwireReceiver::keep`] takes back what was not
    /// consumed.
    pub fn append(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut input = std::mem::take(&mut self.unread);
        input.extend_from_slice(bytes);
        input
    }

    pub fn keep(&mut self, mut input: Vec<u8>, consumed: usize) {
        input.drain(..consumed);
        self.unread = input;
    }

    /// Decodes the next frame. Applies the server's wire format, and answers keep-alives.
    pub fn next<'a>(
        &mut self,
        input: &'a [u8],
        sender: &mut OpenwireSender,
        out: &mut Vec<u8>,
    ) -> Result<Option<Received<'a>>, String> {
        let received = self
            .decoder
            .feed(input)
            .map_err(|error| error.to_string())?;
        match received.as_ref().and_then(|frame| frame.command.as_ref()) {
            Some(OpenwireCommand::WireFormatInfo(info)) => {
                let theirs = WireFormatOptions::parse(info).map_err(|error| error.to_string())?;
                let agreed = negotiate(&self.options, &theirs);
                self.decoder.switch(&agreed);
                self.decoder.allow_frames_of(agreed.frame_bytes_max);
                sender.encoder.switch(&agreed);
            }
            Some(OpenwireCommand::KeepAliveInfo(alive)) if alive.base.response_required => {
                let base = BaseCommand::one_way(alive.base.command_id);
                let answer = OpenwireCommand::KeepAliveInfo(KeepAliveInfo { base });
                sender.encode(&answer, out);
            }
            _ => {}
        }
        Ok(received)
    }
}

impl OpenwireSender {
    /// Sends the first frame.
    pub(crate) fn greet(id: JavaString, options: &WireFormatOptions, out: &mut Vec<u8>) -> Self {
        let mut sender = OpenwireSender {
            id,
            last_command: 0,
            encoder: OpenwireEncoder::new(),
        };
        sender.encode(&OpenwireCommand::WireFormatInfo(options.to_info()), out);
        sender
    }

    /// Registers the connection and its session. Both requests are answered. Returns the id of the
    /// last one.
    pub fn register(&mut self, user: &str, password: &str, out: &mut Vec<u8>) -> i32 {
        let connection = ConnectionInfo {
            user_name: Some(user.into()),
            password: Some(password.into()),
            ..self.connection_info()
        };
        self.request(OpenwireCommand::ConnectionInfo(connection), out);
        self.request(self.session_info(), out)
    }

    /// The registration of this connection. The client id is the connection id.
    pub fn connection_info(&self) -> ConnectionInfo {
        ConnectionInfo {
            connection_id: Some(self.connection_id()),
            client_id: Some(self.id.clone()),
            ..ConnectionInfo::default()
        }
    }

    pub fn session_info(&self) -> OpenwireCommand<'static> {
        OpenwireCommand::SessionInfo(SessionInfo {
            session_id: Some(self.session_id()),
            ..SessionInfo::default()
        })
    }

    /// Sends a command that is answered. Returns its id.
    pub fn request(&mut self, command: OpenwireCommand<'_>, out: &mut Vec<u8>) -> i32 {
        self.send(command, BaseCommand::request(self.last_command + 1), out)
    }

    /// Sends a command that is answered only if it fails. Returns its id.
    pub fn notify(&mut self, command: OpenwireCommand<'_>, out: &mut Vec<u8>) -> i32 {
        self.send(command, BaseCommand::one_way(self.last_command + 1), out)
    }

    fn send(
        &mut self,
        mut command: OpenwireCommand<'_>,
        base: BaseCommand,
        out: &mut Vec<u8>,
    ) -> i32 {
        self.last_command = base.command_id;
        command.set_base_command(base);
        self.encode(&command, out);
        base.command_id
    }

    /// Sends a command unchanged.
    pub fn encode(&mut self, command: &OpenwireCommand<'_>, out: &mut Vec<u8>) {
        let encoded = self.encoder.encode(command, out);
        encoded.expect("names are short and bodies fit");
    }

    pub fn connection_id(&self) -> ConnectionId {
        ConnectionId {
            value: self.id.clone(),
        }
    }

    pub fn session_id(&self) -> SessionId {
        SessionId {
            connection_id: self.id.clone(),
            value: SESSION,
        }
    }

    pub fn consumer_id(&self, value: i64) -> ConsumerId {
        ConsumerId {
            connection_id: self.id.clone(),
            session_id: SESSION,
            value,
        }
    }

    pub fn producer_id(&self, value: i64) -> ProducerId {
        ProducerId {
            connection_id: self.id.clone(),
            session_id: SESSION,
            value,
        }
    }
}
