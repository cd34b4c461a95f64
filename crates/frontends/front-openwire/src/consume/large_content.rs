//! Sends a large content from the memory of its record, or of its conversion.

use broker::event::Delivery;
use broker::record::Record;
use broker::shared_bytes::SharedBytes;
use formats::convert::to_openwire;
use formats::large_conversion::LargeConversion;
use gateway::frontend::Context;
use openwire::{Message, MessageDispatch, MessageKind, OpenwireEncoder, Unencodable};

/// The message of a large conversion. A text is returned beside it if it can be sent from where it is.
pub(super) fn converted_message<'a>(
    large: &'a LargeConversion,
    record: &Record<'a>,
    delivery: &Delivery,
    cx: &Context<'_>,
) -> (Message<'a>, Option<SharedBytes>) {
    let mut message = to_openwire::message(&large.heading, &record.envelope, delivery.name());
    let body = large.body(record);
    if message.kind != MessageKind::Text {
        message.content = Some(body.into());
        return (message, None);
    }
    let text = cx.records.large_body(delivery.message, body);
    if text.is_none() {
        let length = (body.len() as u32).to_be_bytes();
        message.content = Some([&length[..], body].concat().into());
    }
    (message, text)
}

/// Appends a delivery to the output. `text` is the result of [`converted_message`].
pub(super) fn send_dispatch(
    mut dispatch: MessageDispatch<'_>,
    text: Option<SharedBytes>,
    delivery: &Delivery,
    encoder: &mut OpenwireEncoder,
    cx: &mut Context<'_>,
) -> Result<(), Unencodable> {
    // The encoder may have to rewrite a map.
    let message = dispatch
        .message
        .as_mut()
        .filter(|it| it.kind != MessageKind::Map);
    let large = message.and_then(|message| {
        let (start, rest) = match text {
            Some(text) => ((text.len() as u32).to_be_bytes().to_vec(), text),
            None => (
                Vec::new(),
                cx.records
                    .large_body(delivery.message, message.content.as_deref()?)?,
            ),
        };
        message.content = Some(start.into());
        Some(rest)
    });
    let out = cx.connections.out(delivery.session);
    let Some(large) = large else {
        return encoder.encode_dispatch(dispatch, out);
    };
    let behind = encoder.encode_dispatch_around(dispatch, large.len(), out)?;
    cx.connections
        .insert_shared(delivery.session, large, behind);
    Ok(())
}
