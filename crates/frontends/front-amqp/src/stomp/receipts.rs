//! RECEIPT frames. Those of SEND, ACK and NACK do not hold up the next frame: they are the channel's confirms.

use std::collections::VecDeque;

use gateway::guard::SessionCommand;
use stomp::StompCommand;

use super::{CHANNEL, StompAdapter};
use crate::connection::{AmqpConnection, AmqpScope};
use crate::token::AmqpToken;

/// While awaited receipts need more memory, no frame is executed.
const BYTES_MAX: usize = 4 << 20;
/// The memory of one without its id.
const RECEIPT_BYTES: usize = 64;

/// One for each pending confirm of the channel, in the same order.
#[derive(Default)]
pub(super) struct AwaitedReceipts {
    /// With the command of their frame.
    ids: VecDeque<(Box<str>, StompCommand)>,
    bytes: usize,
}

impl AwaitedReceipts {
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    pub fn is_full(&self) -> bool {
        self.bytes > BYTES_MAX
    }

    /// The channel has just numbered a confirm.
    pub fn add(&mut self, id: Box<str>, command: StompCommand) {
        self.bytes += RECEIPT_BYTES + id.len();
        self.ids.push_back((id, command));
    }

    fn take_first(&mut self) -> Option<(Box<str>, StompCommand)> {
        let (id, command) = self.ids.pop_front()?;
        self.bytes -= RECEIPT_BYTES + id.len();
        Some((id, command))
    }

    /// The memory of all of them.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl StompAdapter {
    /// Sends the RECEIPT of the current frame.
    pub(super) fn confirm_now(&mut self, conn: &AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        if let Some(id) = self.receipt.take() {
            self.write_receipt(&id, conn, scope);
        }
    }

    /// Sends the RECEIPT of a settlement when all earlier commands are completed.
    pub(super) fn confirm_later(
        &mut self,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        if let Some(channel) = conn.channels.find(CHANNEL)
            && let Some(id) = self.receipt.take()
        {
            let number = channel.confirms.get_or_insert_default().next_number();
            let token = AmqpToken::publish(CHANNEL, channel.generation(), number, false);
            self.receipts.add(id, StompCommand::Ack);
            conn.command(SessionCommand::Barrier { token }, scope);
        }
    }

    /// Answers the frames whose confirms are decided.
    pub(super) fn send_receipts(
        &mut self,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        while !self.receipts.is_empty()
            && let Some(channel) = conn.channels.find(CHANNEL)
            && let Some(is_stored) = channel.confirms.as_mut().and_then(|it| it.take_first())
            && let Some((id, command)) = self.receipts.take_first()
        {
            if is_stored {
                let confirmed = u64::from(command == StompCommand::Send);
                channel.counters.confirmed += confirmed;
                scope.shared.traffic.published.confirmed += confirmed;
                self.write_receipt(&id, conn, scope);
            } else {
                let detail = "The server has refused the message: a queue or the disk is full";
                let connections = &mut scope.cx.connections;
                connections.log_refusal(conn.session, format_args!("{detail}"));
                let named = Some(("receipt-id", &*id));
                self.write_error("Message rejected", detail, named, conn, scope);
            }
        }
    }

    fn write_receipt(&mut self, id: &str, conn: &AmqpConnection, scope: &mut AmqpScope<'_, '_>) {
        let mut frame = self.start_frame(StompCommand::Receipt, conn, scope);
        frame.header("receipt-id", id);
        frame.body(b"");
    }
}
