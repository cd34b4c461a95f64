//! ActiveMQ's dialect: links whose addresses name JMS destinations, dynamic nodes, and transactions.
//!
//! The crate `jms` decides what OpenWire clients and these have in common. This module reads the termini and
//! annotations of the JMS mapping, and gives the commands.
//!
//! | in AMQP 1.0 | in JMS |
//! |---|---|
//! | container id | client id |
//! | dynamic terminus | temporary destination |
//! | durable source on a topic | durable subscription, named by the link |
//! | source with the capability `shared` | shared subscription |
//! | distribution mode `copy` on a queue | browser |
//!
//! Caveats: the bare message never changes, so the plugins change only its envelope. Advisories, retroactive
//! subscribers and the services of the scheduler and of statistics need OpenWire or STOMP.

mod destination;
mod held_bytes;
mod identity;
pub(crate) mod queue_set;
mod routes;
mod schedule;
mod send;
mod source;
pub(crate) mod space;
mod subscription;
mod target;
mod temporary;
pub(crate) mod transactions;

use amqp10::condition;
use declarations::activemq::error::OpenwireError;
use openwire::ExceptionClass;

use crate::error::Amqp10Error;

pub(crate) use destination::named_kind;
pub(crate) use identity::{JmsClient, attach_refused, ended, opened};
pub(crate) use source::attach_source;
pub(crate) use subscription::{attach_without_source, rehearse_source};
pub(crate) use target::{attach_target, rehearse_target, relay};

/// What `open` offers for this dialect.
pub(crate) const CAPABILITIES: &[&str] =
    &[identity::SOLE_CONNECTION, "DELAYED_DELIVERY", "SHARED-SUBS"];

/// Qpid JMS chooses the class of its exception by the condition.
impl From<OpenwireError> for Amqp10Error {
    fn from(error: OpenwireError) -> Amqp10Error {
        let condition = match error.class {
            ExceptionClass::Security => condition::UNAUTHORIZED_ACCESS,
            ExceptionClass::InvalidDestination => condition::NOT_FOUND,
            ExceptionClass::DestinationDoesNotExist => {
                return Amqp10Error::new(
                    condition::NOT_FOUND,
                    format!("{} does not exist", error.message),
                );
            }
            ExceptionClass::InvalidSelector => {
                let text = format!("invalid selector: {}", error.message);
                let mut converted = Amqp10Error::invalid_field(text);
                converted.limit = error.limit;
                return converted;
            }
            ExceptionClass::InvalidClientId | ExceptionClass::MessageFormat => {
                condition::INVALID_FIELD
            }
            ExceptionClass::ResourceAllocation => condition::RESOURCE_LIMIT_EXCEEDED,
            ExceptionClass::TransactionRolledBack => condition::TRANSACTION_ROLLBACK,
            ExceptionClass::Jms
            | ExceptionClass::IllegalState
            | ExceptionClass::Xa
            | ExceptionClass::Io => condition::PRECONDITION_FAILED,
        };
        let mut converted = Amqp10Error::new(condition, error.message);
        converted.limit = error.limit;
        converted
    }
}
