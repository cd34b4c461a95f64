//! The declaration of a queue.

use std::sync::Arc;

use amqp::TableRef;
use broker::id::{Durability, SessionId};
use broker::topology::{Queue, QueueSpec, QueueType, TopologyScope};

use super::error::{self, AmqpError};
use super::exchange::durability;
use super::{arguments, equivalence, queue_history, queue_type, stream};

/// Marks an implicitly created durable queue that was later declared with durable=false. The same
/// declaration then matches again at every start of the application, and so does a durable one.
pub const GRANTED_DURABLE: &str = "x-granted-durable";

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
        queue_history::check_durable(&self.name, &options, self.durable && !self.exclusive)?;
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

    /// The queue that a connection creates, or with which it adopts an implicit one.
    pub fn client_spec(
        &self,
        session: SessionId,
        names: TopologyScope<'_>,
    ) -> Result<QueueSpec, AmqpError> {
        let mut spec = self.spec()?;
        spec.owner = self.exclusive.then_some(session);
        if spec.durability == Durability::Volatile && names.queue(&self.name).is_some() {
            let table = self.table().to_table().with(GRANTED_DURABLE, true);
            spec.arguments = table.to_bytes().into();
        }
        Ok(spec)
    }

    /// Compares a connection's declaration with the existing queue, in RabbitMQ's order: owner, durability,
    /// auto-delete, arguments.
    pub fn compare(&self, known: &Queue, session: SessionId) -> Result<(), AmqpError> {
        let (name, spec) = (&*self.name, &known.spec);
        if spec.owner != self.exclusive.then_some(session) {
            return Err(AmqpError::locked(name));
        }
        let thing = error::queue(name);
        let current = TableRef::parse(&spec.arguments).unwrap_or_default();
        let received = self.durable && !self.exclusive;
        let durable = match current.find(GRANTED_DURABLE) {
            Some(_) => received,
            None => spec.is_declared_durable(),
        };
        for (field, received, current) in [
            ("durable", received, durable),
            ("auto_delete", self.auto_delete, spec.auto_delete),
        ] {
            if received != current {
                let (received, current) = (format!("'{received}'"), format!("'{current}'"));
                return Err(AmqpError::inequivalent(field, &thing, &received, &current));
            }
        }
        let asked = (self.table(), self.default_type);
        equivalence::compare_queue(name, asked, spec)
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
