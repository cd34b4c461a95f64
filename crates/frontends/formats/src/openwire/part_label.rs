//! The destination of a message that was sent to a composite.
//!
//! The stored message names the first part. The [label](broker::record_parts) in its envelope names the part through
//! which it has reached a queue: the type code of the destination, followed by its name in Java's encoding.

use broker::record::Envelope;
use openwire::{DestinationKind, DestinationRef, JavaStr, Message};

/// `None` if the stored message names its destination.
pub fn destination_of_part<'a>(envelope: &Envelope<'a>) -> Option<DestinationRef<'a>> {
    let (code, name) = envelope.part_label()?.split_first()?;
    Some(DestinationRef {
        kind: DestinationKind::from_code(*code).ok()?,
        physical_name: JavaStr::from_modified(name).ok()?,
    })
}

/// Makes a stored message the one that was sent to its part.
pub fn address_to_part(message: &mut Message<'_>, envelope: &Envelope<'_>) {
    if let Some(part) = destination_of_part(envelope) {
        message.destination = Some(part.to_owned());
    }
}
