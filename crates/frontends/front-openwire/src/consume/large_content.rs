//! Sends a large content from the memory of its record.

use std::borrow::Cow;

use broker::event::Delivery;
use broker::shared_bytes::SharedBytes;
use formats::convert::{PortableBody, PortableMessage};
use gateway::frontend::Context;
use openwire::{MessageDispatch, MessageKind, OpenwireEncoder, Unencodable, to_modified};

/// Takes a large text out of a message that is to be converted, if its bytes are the same in Java's encoding.
pub(super) fn take_large_text(
    portable: &mut PortableMessage<'_>,
    delivery: &Delivery,
    cx: &Context<'_>,
) -> Option<SharedBytes> {
    let PortableBody::Text(text) = &mut portable.body else {
        return None;
    };
    let shared = cx.records.large_body(delivery.message, text.as_bytes())?;
    if matches!(to_modified(text), Cow::Owned(_)) {
        return None;
    }
    *text = Cow::Borrowed("");
    Some(shared)
}

/// Appends a delivery to the output. `text` is the result of [`take_large_text`].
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
