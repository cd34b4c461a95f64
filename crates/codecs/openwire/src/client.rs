//! The client's side of a connection to a broker that is not trusted, without I/O. It negotiates the wire format,
//! numbers the commands, and decodes what the broker sends. The caller sends the output buffer.
//! [`outgoing`](crate::outgoing) adds the login and the time-outs of a lasting connection.

use crate::outgoing::OutgoingError;
use crate::{
    BaseCommand, ConnectionId, ConnectionInfo, ConsumerId, JavaString, KeepAliveInfo, Negotiated,
    OpenwireCommand, OpenwireDecoder, OpenwireEncoder, OpenwireIdentity, OpenwireLimits,
    OpenwireMalformed, ProducerId, Received, RemoveInfo, SessionId, SessionInfo, ShutdownInfo,
    Unencodable, WireFormatOptions, negotiate,
};

/// The only session of a client.
const SESSION: i64 = 1;
/// What the methods without a `Result` expect of their caller.
const FITS: &str = "names are short and bodies fit";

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
    /// `None` until the broker's WireFormatInfo has arrived.
    pub(crate) agreed: Option<Negotiated>,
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
        let mut sender = OpenwireSender {
            id: id.into(),
            last_command: 0,
            encoder: OpenwireEncoder::new(),
        };
        sender.encode(&OpenwireCommand::WireFormatInfo(options.to_info()), out);
        let receiver = OpenwireReceiver {
            options,
            agreed: None,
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

    /// Decodes the next frame. Applies the broker's wire format, and answers each keep-alive.
    pub fn next<'a>(
        &mut self,
        input: &'a [u8],
        sender: &mut OpenwireSender,
        out: &mut Vec<u8>,
    ) -> Result<Option<Received<'a>>, String> {
        let received = self
            .decode(input, sender)
            .map_err(|error| error.to_string())?;
        if let Some(Received {
            command: Some(OpenwireCommand::KeepAliveInfo(alive)),
            ..
        }) = &received
            && alive.base.response_required
        {
            let base = BaseCommand::one_way(alive.base.command_id);
            sender.encode(&OpenwireCommand::KeepAliveInfo(KeepAliveInfo { base }), out);
        }
        Ok(received)
    }

    /// Decodes the next frame, and applies the broker's wire format.
    #[inline]
    pub(crate) fn decode<'a>(
        &mut self,
        input: &'a [u8],
        sender: &mut OpenwireSender,
    ) -> Result<Option<Received<'a>>, OutgoingError> {
        let received = self
            .decoder
            .feed(input)
            .map_err(|error| match self.agreed {
                None => OutgoingError::NotOpenwire,
                Some(_) => OutgoingError::Malformed(error),
            })?;
        if let Some(OpenwireCommand::WireFormatInfo(info)) =
            received.as_ref().and_then(|it| it.command.as_ref())
        {
            let theirs = WireFormatOptions::parse(info).map_err(|_| OutgoingError::NotOpenwire)?;
            self.agree(&theirs, sender)?;
        }
        Ok(received)
    }

    fn agree(
        &mut self,
        theirs: &WireFormatOptions,
        sender: &mut OpenwireSender,
    ) -> Result<(), OutgoingError> {
        if self.agreed.is_some() {
            let repeated = OpenwireMalformed::UnexpectedType { code: 1 };
            return Err(OutgoingError::Malformed(repeated));
        }
        let agreed = self.agreed.insert(negotiate(&self.options, theirs));
        self.decoder.switch(agreed);
        // A broker's limit is for what it receives. The broker may hold larger messages.
        let ours = usize::try_from(self.options.max_frame_size).unwrap_or(0);
        self.decoder
            .allow_frames_of(ours.max(agreed.frame_bytes_max));
        sender.encoder.switch(agreed);
        Ok(())
    }
}

impl OpenwireSender {
    /// Registers the connection and its session. Both requests are answered. Returns the id of the
    /// last one.
    pub fn register(&mut self, user: &str, password: &str, out: &mut Vec<u8>) -> i32 {
        let connection = ConnectionInfo {
            user_name: Some(user.into()),
            password: Some(password.into()),
            ..self.connection_info()
        };
        self.register_as(connection, out).expect(FITS)
    }

    /// Like [`OpenwireSender::register`], with any [`OpenwireSender::connection_info`].
    pub fn register_as(
        &mut self,
        info: ConnectionInfo,
        out: &mut Vec<u8>,
    ) -> Result<i32, Unencodable> {
        self.send(
            OpenwireCommand::ConnectionInfo(info),
            BaseCommand::request,
            out,
        )?;
        self.send(self.session_info(), BaseCommand::request, out)
    }

    /// Removes the connection and ends it. Messages up to the sequence number count as delivered.
    pub fn close(
        &mut self,
        last_delivered_sequence_id: i64,
        out: &mut Vec<u8>,
    ) -> Result<(), Unencodable> {
        let remove = OpenwireCommand::RemoveInfo(RemoveInfo {
            object_id: Some(OpenwireIdentity::Connection(self.connection_id())),
            last_delivered_sequence_id,
            ..RemoveInfo::default()
        });
        self.send(remove, BaseCommand::one_way, out)?;
        let shutdown = OpenwireCommand::ShutdownInfo(ShutdownInfo::default());
        self.send(shutdown, BaseCommand::one_way, out).map(drop)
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
        self.send(command, BaseCommand::request, out).expect(FITS)
    }

    /// Sends a command that is answered only if it fails. Returns its id.
    pub fn notify(&mut self, command: OpenwireCommand<'_>, out: &mut Vec<u8>) -> i32 {
        self.send(command, BaseCommand::one_way, out).expect(FITS)
    }

    /// Numbers a command and sends it. After an error the connection is still usable.
    #[inline]
    pub(crate) fn send(
        &mut self,
        mut command: OpenwireCommand<'_>,
        base: impl Fn(i32) -> BaseCommand,
        out: &mut Vec<u8>,
    ) -> Result<i32, Unencodable> {
        let id = self.last_command.checked_add(1).unwrap_or(1);
        command.set_base_command(base(id));
        self.encoder.encode(&command, out)?;
        self.last_command = id;
        Ok(id)
    }

    /// Sends a command unchanged.
    pub fn encode(&mut self, command: &OpenwireCommand<'_>, out: &mut Vec<u8>) {
        self.encoder.encode(command, out).expect(FITS);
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
