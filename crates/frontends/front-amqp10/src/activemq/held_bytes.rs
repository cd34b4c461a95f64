//! Counts the messages that a connection keeps in memory, however their keeper ends.

use std::cell::Cell;
use std::rc::Rc;

use broker::command_batch::UploadedBody;
use broker::limits_met::Limit;

use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;

/// What a message counts beside its payload.
const OVERHEAD_BYTES: usize = 256;

#[derive(Default)]
pub(super) struct HeldPayloads(Rc<Cell<usize>>);

/// A copy of a message, or a large one in its upload. It counts until it is dropped.
pub(super) struct HeldPayload {
    copy: Vec<u8>,
    large: Option<Box<UploadedBody>>,
    counted: usize,
    total: Rc<Cell<usize>>,
}

impl HeldPayloads {
    /// A single message may exceed the limit. `extra_bytes` are kept with it.
    pub fn hold(
        &self,
        parts: &[&[u8]],
        extra_bytes: usize,
        (what, bytes_max): (&'static str, usize),
        scope: &Amqp10Scope<'_, '_>,
    ) -> Result<HeldPayload, Amqp10Error> {
        let counted =
            parts.iter().map(|part| part.len()).sum::<usize>() + extra_bytes + OVERHEAD_BYTES;
        let before = self.0.get();
        if before > 0 && before + counted > bytes_max {
            return Err(Amqp10Error::limit(
                Limit::fixed(what),
                format!("the {what} of a connection exceed {bytes_max} bytes"),
            ));
        }
        scope.cx.admit_memory(scope.client.session, counted)?;
        self.0.set(before + counted);
        let large = scope.cx.commands.uploaded_together(parts).map(Box::new);
        Ok(HeldPayload {
            copy: if large.is_some() {
                Vec::new()
            } else {
                parts.concat()
            },
            large,
            counted,
            total: Rc::clone(&self.0),
        })
    }

    /// The counted bytes of all messages.
    pub fn total(&self) -> usize {
        self.0.get()
    }
}

impl HeldPayload {
    /// The message, for the next publishes.
    pub fn lend(&self, scope: &mut Amqp10Scope<'_, '_>) -> &[u8] {
        let Some(large) = self.large.as_deref() else {
            return &self.copy;
        };
        scope.cx.commands.lend_upload(large.upload());
        large
    }
}

impl Drop for HeldPayload {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.counted);
    }
}
