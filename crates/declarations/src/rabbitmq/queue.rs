//! The declaration of a queue.

use std::sync::Arc;

use amqp::TableRef;
use broker::topology::{QueueSpec, QueueType};

use super::error::{self, AmqpError};
use super::exchange::durability;
use super::{arguments, queue_type, stream};

/// The fields of a queue.declare.
pub struct QueueDeclaration {
    pub name: Arc<str>,
    pub durable: bool,
    pub exclusive: bool,
    pub auto_delete: bool,
    pub arguments: Arc<[u8]>,
    /// The type of the queue if the arguments name none.
    pub default_type: QueueType,
}

impl QueueDeclaration {
    pub fn table(&self) -> TableRef<'_> {
        TableRef::parse(&self.arguments).unwrap_or_default()
    }

    /// The queue as declared, without an owner.
    pub fn spec(&self) -> Result<QueueSpec, AmqpError> {
        let queue_type = self.queue_type()?;
        let options = arguments::queue_options(&self.name, queue_type, self.table())?;
        self.check_properties(queue_type)?;
        if queue_type == QueueType::Stream {
            stream::check_sizes(self.table())?;
        }
        Ok(QueueSpec {
            queue_type,
            auto_delete: self.auto_delete,
            options,
            arguments: Arc::clone(&self.arguments),
            ..QueueSpec::new(
                Arc::clone(&self.name),
                durability(self.durable && !self.exclusive),
            )
        })
    }

    pub fn queue_type(&self) -> Result<QueueType, AmqpError> {
        queue_type::declared(&error::queue(&self.name), self.table(), self.default_type)
    }

    pub fn check_properties(&self, queue_type: QueueType) -> Result<(), AmqpError> {
        if queue_type::can_be_temporary(queue_type) {
            return Ok(());
        }
        let refused = [
            ("auto-delete", self.auto_delete),
            ("exclusive-owner", self.exclusive),
            ("non-durable", !self.durable),
        ];
        match refused.iter().find(|(_, is_set)| *is_set) {
            None => Ok(()),
            Some((property, _)) => {
                let thing = error::queue(&self.name);
                Err(AmqpError::invalid_property(property, &thing))
            }
        }
    }
}
