//! What a gRPC client sends: the framing of messages, requests, and the texts in them that Troika parses.

use grpc::proto::{EndTransactionRequest, ReceiveMessageRequest, Resource};
use grpc::translate::decode::{self, MessageReader};
use grpc::translate::receipt::PopReceipt;
use grpc::translate::receive::PopPlan;
use grpc::translate::{send, settings};
use remoting::message::properties::RemotingProperties;

/// The messages in the bytes of a call, up to the first error.
fn messages(data: &[u8], piece_bytes: usize) -> Vec<Vec<u8>> {
    let (mut reader, mut messages) = (MessageReader::default(), Vec::new());
    for mut piece in data.chunks(piece_bytes) {
        while !piece.is_empty() {
            let admit = |length| decode::check_length(length, data.len());
            let Ok(message) = reader.read(&mut piece, admit) else {
                return messages;
            };
            messages.extend(message.map(Vec::from));
        }
    }
    messages
}

pub fn run(data: &[u8]) {
    assert_eq!(messages(data, 3), messages(data, usize::MAX));

    let bytes = || data.to_vec().into();
    if let Ok(request) = decode::send(bytes()) {
        for (sent, message) in request
            .messages
            .iter()
            .zip(send::checked(&request, 0).unwrap_or_default())
        {
            // No text of the client becomes a property of the broker.
            let stored = RemotingProperties::new(&message.properties).unique_key();
            assert_eq!(
                stored,
                sent.system_properties.as_ref().map(|it| &*it.message_id)
            );
        }
    }
    if let Some(wanted) = decode::telemetry(bytes()).ok().and_then(|it| it.settings)
        && settings::registration("id", &wanted, 0).is_ok()
    {
        settings::granted(wanted, &Default::default());
    }
    if let Ok(request) = decode::decoded::<ReceiveMessageRequest>(bytes()) {
        let _ = PopPlan::new(request, Resource::named("t"), 0, &Default::default(), None);
    }
    if let Ok(request) = decode::decoded::<EndTransactionRequest>(bytes()) {
        let _ = send::decision(&request);
    }
    if let Ok(request) = decode::decoded(bytes()) {
        let _ = grpc::translate::lite::subscription("id", request);
    }
    let text = String::from_utf8_lossy(data);
    let _ = send::broker_in(&text);
    if let Ok(receipt) = PopReceipt::parse(&text, 0) {
        assert_eq!(PopReceipt::parse(&receipt.to_string(), 0), Ok(receipt));
    }
}
