//! Connection setup, and code shared by producers and consumers.

use std::net::SocketAddr;

use ::openwire::client::{OpenwireClient, OpenwireSender};
use ::openwire::{
    BaseCommand, ConnectionInfo, Destination, DestinationInfo, KeepAliveInfo, OpenwireCommand,
    Throwable, WireFormatOptions,
};

use crate::options::BenchOptions;
use crate::socket::SetupSocket;

const FRAME_BYTES_MAX: i64 = 100 << 20;
/// "Unknown", instead of the last delivered sequence number.
const NO_SEQUENCE: i64 = -2;

pub fn encode_heartbeat(sender: &mut OpenwireSender, out: &mut Vec<u8>) {
    let base = BaseCommand::one_way(0);
    sender.encode(&OpenwireCommand::KeepAliveInfo(KeepAliveInfo { base }), out);
}

pub fn encode_close(sender: &mut OpenwireSender, out: &mut Vec<u8>) {
    sender.close(NO_SEQUENCE, out).expect("ids are short");
}

/// The message of an exception.
pub fn exception_message(exception: Option<&Throwable>) -> String {
    let message = exception.and_then(|e| e.message.as_ref());
    message.map_or_else(|| "no reason given".into(), |m| m.to_str().into_owned())
}

/// Handles commands that do not belong to messages: errors, and the end of the connection.
pub fn check_other(command: &OpenwireCommand<'_>) -> Result<(), String> {
    if let OpenwireCommand::ConnectionError(error) = command {
        let said = exception_message(error.exception.as_deref());
        return Err(format!("the broker reports: {said}"));
    }
    if let OpenwireCommand::ExceptionResponse(refused) = command {
        let said = exception_message(refused.exception.as_deref());
        return Err(format!("the broker refused: {said}"));
    }
    if let OpenwireCommand::ShutdownInfo(_) = command {
        return Err("the broker shuts down".into());
    }
    Ok(())
}

/// A connection during setup.
pub struct BenchOpenwireSetup {
    pub socket: SetupSocket,
    pub client: OpenwireClient,
}

impl BenchOpenwireSetup {
    /// Connects, negotiates the wire format, logs in and opens a session.
    pub fn connect(
        options: &BenchOptions,
        target: SocketAddr,
        id: &str,
    ) -> Result<BenchOpenwireSetup, String> {
        let ours = WireFormatOptions {
            stack_trace_enabled: false,
            ..WireFormatOptions::broker(env!("CARGO_PKG_VERSION"), "Rust", FRAME_BYTES_MAX)
        };
        let mut socket = SetupSocket::connect(target)?;
        let client = OpenwireClient::connect(id, ours, &mut socket.out);
        let mut opened = BenchOpenwireSetup { socket, client };
        opened.wait_for("WireFormatInfo", |command| {
            matches!(command, OpenwireCommand::WireFormatInfo(_))
        })?;
        let (sender, out) = (&mut opened.client.sender, &mut opened.socket.out);
        let connection = ConnectionInfo {
            user_name: Some(options.user().into()),
            password: Some(options.password().into()),
            manageable: true,
            ..sender.connection_info()
        };
        let registered = sender.register_as(connection, out);
        opened.response(registered.map_err(|error| error.to_string())?)?;
        Ok(opened)
    }

    pub fn send(&mut self, command: OpenwireCommand<'_>) {
        let sender = &mut self.client.sender;
        sender.request(command, &mut self.socket.out);
    }

    /// Sends a command and waits for the response to it.
    pub fn request(&mut self, command: OpenwireCommand<'_>) -> Result<(), String> {
        self.send(command);
        self.response(self.client.sender.last_command)
    }

    fn response(&mut self, id: i32) -> Result<(), String> {
        self.wait_for("setup", |command| {
            matches!(command, OpenwireCommand::Response(response) if response.correlation_id == id)
        })
    }

    fn wait_for(
        &mut self,
        what: &str,
        is_it: impl Fn(&OpenwireCommand<'_>) -> bool,
    ) -> Result<(), String> {
        let client = &mut self.client;
        self.socket.request(what, |input, out| {
            let mut found = false;
            let consumed = client.read(input, out, |command, _, _| {
                found |= is_it(&command);
                check_other(&command)
            })?;
            Ok((consumed, found.then_some(())))
        })
    }

    pub fn change_destination(&mut self, queue: Destination, operation: i8) -> Result<(), String> {
        self.request(OpenwireCommand::DestinationInfo(DestinationInfo {
            connection_id: Some(self.client.sender.connection_id()),
            destination: Some(queue),
            operation_type: operation,
            ..DestinationInfo::default()
        }))
    }

    pub fn close(mut self) {
        encode_close(&mut self.client.sender, &mut self.socket.out);
        self.socket.close();
    }
}
