//! What ActiveMQ's broker plugins do with OpenWire messages.

pub(crate) mod enqueue_times;
pub(crate) mod redelivery;
mod statistics;

use declarations::activemq::error::OpenwireError;
use openwire::Message;

use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};

impl OpenwireConnection {
    /// Lets the plugins see a message. `None`: it must be sent.
    pub fn apply_plugins(
        &mut self,
        message: &mut Message<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<CommandProgress>, OpenwireError> {
        let plugins = &scope.jms.settings.plugins;
        // A message from another broker keeps its times.
        if let Some(plugin) = &plugins.time_stamping
            && message.broker_path.as_ref().is_none_or(Vec::is_empty)
        {
            let now = scope.cx.now.0.saturating_sub(scope.cx.ahead_ms);
            let sent = (message.timestamp, message.expiration);
            (message.timestamp, message.expiration) = plugin.stamp(sent, now.cast_signed());
        }
        match plugins.statistics {
            true => self.answer_statistics(message, scope),
            false => Ok(None),
        }
    }
}
