//! Transactions (part 4).

use super::composite;
use crate::{Amqp10Encoder, Amqp10Malformed, Message, Outcome, Symbols, Value, descriptor};

pub const LOCAL_TRANSACTIONS: &str = "amqp:local-transactions";
pub const MULTI_TXNS_PER_SSN: &str = "amqp:multi-txns-per-ssn";
pub const MULTI_SSNS_PER_TXN: &str = "amqp:multi-ssns-per-txn";

composite! {
    Coordinator<'a>(COORDINATOR, "coordinator") {
        capabilities: Symbols<'a>,
    }
}

composite! {
    Declare<'a>(DECLARE, "declare") {
        /// Null in a local transaction.
        global_id: Value<'a>,
    }
}

composite! {
    Discharge<'a>(DISCHARGE, "discharge") {
        txn_id: &'a [u8],
        fail: Option<bool>,
    }
}

composite! {
    Declared<'a>(DECLARED, "declared") {
        txn_id: &'a [u8],
    }
}

composite! {
    TransactionalState<'a>(TRANSACTIONAL_STATE, "transactional-state") {
        txn_id: &'a [u8],
        outcome: Option<Outcome<'a>>,
    }
}

/// A message to a coordinator.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum CoordinatorRequest<'a> {
    Declare(Declare<'a>),
    Discharge(Discharge<'a>),
}

impl<'a> CoordinatorRequest<'a> {
    /// Reads a whole message.
    pub fn decode(message: &'a [u8]) -> Result<Self, Amqp10Malformed> {
        match Message::scan(message)?
            .body
            .value()?
            .and_then(composite::split)
        {
            Some((descriptor::DECLARE, fields)) => Declare::from_fields(fields).map(Self::Declare),
            Some((descriptor::DISCHARGE, fields)) => {
                Discharge::from_fields(fields).map(Self::Discharge)
            }
            _ => Err(Amqp10Malformed::Expected("declare or discharge")),
        }
    }

    /// Appends a whole message.
    pub fn encode(&self, out: &mut Vec<u8>) {
        Amqp10Encoder::new(out).descriptor(descriptor::AMQP_VALUE);
        match self {
            Self::Declare(declare) => declare.encode(out),
            Self::Discharge(discharge) => discharge.encode(out),
        }
    }
}
