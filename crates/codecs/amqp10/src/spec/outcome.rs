//! Delivery states (part 3, section 3.4).

use super::composite::{self, FieldList};
use super::field::{Field, Misfit};
use crate::{Declared, Error, List, Map, TransactionalState, Value, descriptor};

/// A terminal state.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Outcome<'a> {
    Accepted,
    Rejected(Rejected<'a>),
    Released,
    Modified(Modified<'a>),
    Declared(Declared<'a>),
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum DeliveryState<'a> {
    Received(Received),
    Outcome(Outcome<'a>),
    Transactional(TransactionalState<'a>),
}

composite! {
    Received(RECEIVED, "received") {
        section_number: u32,
        section_offset: u64,
    }
}

composite! {
    Rejected<'a>(REJECTED, "rejected") {
        error: Option<Error<'a>>,
    }
}

composite! {
    Modified<'a>(MODIFIED, "modified") {
        delivery_failed: bool = false,
        undeliverable_here: bool = false,
        message_annotations: Map<'a>,
    }
}

impl<'a> Outcome<'a> {
    #[must_use]
    pub fn rejected(error: Error<'a>) -> Self {
        Self::Rejected(Rejected { error: Some(error) })
    }

    fn from_fields(code: u64, fields: List<'a>) -> Result<Self, Misfit> {
        let read = match code {
            descriptor::ACCEPTED => Ok(Self::Accepted),
            descriptor::REJECTED => Rejected::from_fields(fields).map(Self::Rejected),
            descriptor::RELEASED => Ok(Self::Released),
            descriptor::MODIFIED => Modified::from_fields(fields).map(Self::Modified),
            descriptor::DECLARED => Declared::from_fields(fields).map(Self::Declared),
            _ => return Err(Misfit::Type),
        };
        read.map_err(Misfit::Nested)
    }
}

impl<'a> DeliveryState<'a> {
    pub const ACCEPTED: Self = Self::Outcome(Outcome::Accepted);
    pub const RELEASED: Self = Self::Outcome(Outcome::Released);

    /// Also the provisional outcome in a transaction.
    #[must_use]
    pub fn outcome(&self) -> Option<Outcome<'a>> {
        match *self {
            Self::Received(_) => None,
            Self::Outcome(outcome) => Some(outcome),
            Self::Transactional(state) => state.outcome,
        }
    }
}

impl<'a> From<Outcome<'a>> for DeliveryState<'a> {
    fn from(outcome: Outcome<'a>) -> Self {
        Self::Outcome(outcome)
    }
}

impl<'a> Field<'a> for Outcome<'a> {
    fn read(value: Value<'a>) -> Result<Self, Misfit> {
        let (code, fields) = composite::split(value).ok_or(Misfit::Type)?;
        Self::from_fields(code, fields)
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Accepted => FieldList::begin(descriptor::ACCEPTED, out).end(),
            Self::Rejected(rejected) => rejected.encode(out),
            Self::Released => FieldList::begin(descriptor::RELEASED, out).end(),
            Self::Modified(modified) => modified.encode(out),
            Self::Declared(declared) => declared.encode(out),
        }
    }
}

impl<'a> Field<'a> for DeliveryState<'a> {
    fn read(value: Value<'a>) -> Result<Self, Misfit> {
        let (code, fields) = composite::split(value).ok_or(Misfit::Type)?;
        let read = match code {
            descriptor::RECEIVED => Received::from_fields(fields).map(Self::Received),
            descriptor::TRANSACTIONAL_STATE => {
                TransactionalState::from_fields(fields).map(Self::Transactional)
            }
            _ => return Outcome::from_fields(code, fields).map(Self::Outcome),
        };
        read.map_err(Misfit::Nested)
    }

    #[inline]
    fn split_usual(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let rest = bytes.strip_prefix(&[0, 0x53, descriptor::ACCEPTED as u8, 0x45])?;
        Some((Self::ACCEPTED, rest))
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Received(received) => received.encode(out),
            Self::Outcome(outcome) => outcome.write(out),
            Self::Transactional(state) => state.encode(out),
        }
    }
}
