//! Sends scheduled messages with OpenWire, like a JMS client.

use std::io::{Read, Write};
use std::net::TcpStream;

use openwire::client::OpenwireClient;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{
    Destination, Message, MessageId, MessageKind, OpenwireCommand, ProducerId, WireFormatOptions,
};

use crate::waiting::dial;

/// Every message with a multiple of this number waits for its response.
const BATCH: u64 = 128;

/// Sends persistent messages with these properties, and checks that all are accepted.
pub fn send_scheduled(
    port: u16,
    queue: &str,
    properties: &[(&str, &str)],
    messages: u64,
    body_bytes: usize,
) {
    let mut stream = dial(([127, 0, 0, 1], port));
    let options = WireFormatOptions::broker("5.18.3", "jobs", 104_857_600);
    let mut out = Vec::new();
    let mut client = OpenwireClient::connect("ID:jobs-1", options, &mut out);
    exchange(&mut stream, &mut client, &mut out, None);
    client.sender.register("guest", "guest", &mut out);
    let text =
        |(name, text): &(&str, &str)| ((*name).into(), OpenwireValue::String((*text).into()));
    let mut encoded = Vec::new();
    encode_map(&Vec::from_iter(properties.iter().map(text)), &mut encoded);
    let body = vec![b'x'; body_bytes];
    let producer = ProducerId {
        connection_id: "ID:jobs-1".into(),
        value: 1,
        session_id: 1,
    };
    for number in 1..=messages {
        let message = OpenwireCommand::Message(Message {
            kind: MessageKind::Bytes,
            producer_id: Some(producer.clone()),
            destination: Some(Destination::queue(queue)),
            message_id: Some(MessageId {
                producer_id: Some(producer.clone()),
                producer_sequence_id: number as i64,
                ..MessageId::default()
            }),
            persistent: true,
            content: Some(body.as_slice().into()),
            marshalled_properties: Some(encoded.as_slice().into()),
            ..Message::default()
        });
        if number == messages || number.is_multiple_of(BATCH) {
            let id = client.sender.request(message, &mut out);
            exchange(&mut stream, &mut client, &mut out, Some(id));
        } else {
            client.sender.notify(message, &mut out);
        }
    }
}

/// Sends the output, and reads until the response to this command, or else the server's first command.
fn exchange(
    stream: &mut TcpStream,
    client: &mut OpenwireClient,
    out: &mut Vec<u8>,
    id: Option<i32>,
) {
    let (mut is_answered, mut buffer) = (false, [0; 4096]);
    while !is_answered {
        stream.write_all(out).unwrap();
        out.clear();
        let count = stream.read(&mut buffer).expect("the server answers");
        assert!(count > 0, "the server has closed the connection");
        let read = client.receive(&buffer[..count], out, |command, _, _| {
            match command {
                OpenwireCommand::ExceptionResponse(_) | OpenwireCommand::ConnectionError(_) => {
                    return Err(format!("{command:?}"));
                }
                OpenwireCommand::Response(response) => {
                    is_answered |= id == Some(response.correlation_id)
                }
                _ => is_answered |= id.is_none(),
            }
            Ok(())
        });
        read.unwrap();
    }
}
