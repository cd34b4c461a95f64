//! Reads untrusted octets. Every read is checked; none can panic.

use crate::error::FieldError;

/// The unread rest of an input.
#[derive(Clone, Debug)]
pub(crate) struct AmqpReader<'a> {
    rest: &'a [u8],
}

impl<'a> AmqpReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> AmqpReader<'a> {
        AmqpReader { rest: bytes }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub(crate) fn finish(&self) -> Result<(), FieldError> {
        if self.rest.is_empty() {
            Ok(())
        } else {
            Err(FieldError::Trailing)
        }
    }

    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8], FieldError> {
        let (taken, rest) = self
            .rest
            .split_at_checked(count)
            .ok_or(FieldError::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], FieldError> {
        let (taken, rest) = self
            .rest
            .split_first_chunk::<N>()
            .ok_or(FieldError::Truncated)?;
        self.rest = rest;
        Ok(*taken)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, FieldError> {
        self.array().map(u8::from_be_bytes)
    }

    pub(crate) fn u16(&mut self) -> Result<u16, FieldError> {
        self.array().map(u16::from_be_bytes)
    }

    pub(crate) fn u32(&mut self) -> Result<u32, FieldError> {
        self.array().map(u32::from_be_bytes)
    }

    pub(crate) fn u64(&mut self) -> Result<u64, FieldError> {
        self.array().map(u64::from_be_bytes)
    }

    /// A short string: a one-octet length, then the octets.
    pub(crate) fn short(&mut self) -> Result<&'a [u8], FieldError> {
        let length = self.u8()?;
        self.take(usize::from(length))
    }

    /// A long string, table or array: a four-octet length, then the octets.
    pub(crate) fn long(&mut self) -> Result<&'a [u8], FieldError> {
        let length = self.u32()?;
        self.take(usize::try_from(length).map_err(|_| FieldError::Truncated)?)
    }
}
