//! Corrects what the sender of a message claims in the fields that the broker vouches for.

use formats::convert::vouched::{has_user_property, lift_user_property};
use gateway::frontend::Context;
use openwire::Message;

use crate::connection::client::OpenwireClientInfo;

impl OpenwireClientInfo {
    #[inline]
    pub(crate) fn correct_claims(
        &self,
        message: &mut Message<'_>,
        is_broker: bool,
        cx: &Context<'_>,
    ) {
        // Deliveries replace these, but selectors and operators see the stored ones.
        (message.redelivery_counter, message.broker_out_time) = (0, 0);
        let has_property = has_user_property(message);
        if has_property || message.user_id.is_some() || message.broker_path.is_some() {
            self.correct_origin(message, has_property, is_broker, cx);
        }
    }

    /// Names the sender of a message that names none. Over HTTP, an operator may be moving a stored message.
    pub(crate) fn populate_user_id(&self, message: &mut Message<'_>, cx: &Context<'_>) {
        if message.user_id.is_none() && cx.connections.local_user(self.session).is_none() {
            let sender = self.as_sender();
            message.user_id = sender.own_user_id(cx.topology).map(Into::into);
        }
    }

    fn correct_origin(
        &self,
        message: &mut Message<'_>,
        has_property: bool,
        is_broker: bool,
        cx: &Context<'_>,
    ) {
        // Over HTTP, a user can set properties, but the fields are those of a stored message.
        if !has_property && cx.connections.local_user(self.session).is_some() {
            return;
        }
        let sender = self.as_sender();
        if has_property {
            lift_user_property(message);
        }
        if has_property || message.user_id.is_some() {
            sender.correct_user_id(message, cx.topology);
        }
        if !is_broker && !sender.is_trusted() {
            message.broker_path = None;
        }
    }
}
