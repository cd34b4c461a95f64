//! What ActiveMQ's broker plugins do with OpenWire messages.

pub(crate) mod enqueue_times;
pub(crate) mod redelivery;
pub(crate) mod statistics;

use declarations::activemq::error::OpenwireError;
use openwire::Message;

use crate::consume::consumers::OpenwireConsumers;
use crate::produce::sessions::OpenwireSessions;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::CommandProgress;

impl OpenwireSessions {
    /// Lets the plugins see a message. `None`: it must be sent.
    pub fn apply_plugins(
        &mut self,
        message: &mut Message<'_>,
        transactions: &mut OpenwireTransactions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<CommandProgress>, OpenwireError> {
        let plugins = &scope.jms.settings.plugins;
        message.persistent |= plugins.forces_persistence;
        // A message from another broker keeps its times.
        if let Some(plugin) = &plugins.time_stamping
            && message.broker_path.as_ref().is_none_or(Vec::is_empty)
        {
            let sent = (message.timestamp, message.expiration);
            (message.timestamp, message.expiration) = plugin.stamp(sent, scope.system_ms());
        }
        match plugins.statistics {
            true => self.answer_statistics(message, transactions, consumers, scope),
            false => Ok(None),
        }
    }
}
