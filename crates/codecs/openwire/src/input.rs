//! Reads untrusted bytes. Every read is checked; none can panic.

use crate::malformed::OpenwireMalformed;

/// The unread rest of a frame, record or body. All integers are big-endian.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Input<'a> {
    rest: &'a [u8],
}

impl<'a> Input<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub(crate) fn take(&mut self, length: usize) -> Result<&'a [u8], OpenwireMalformed> {
        let (taken, rest) = self
            .rest
            .split_at_checked(length)
            .ok_or(OpenwireMalformed::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    fn chunk<const N: usize>(&mut self) -> Result<[u8; N], OpenwireMalformed> {
        let (taken, rest) = self
            .rest
            .split_first_chunk::<N>()
            .ok_or(OpenwireMalformed::Truncated)?;
        self.rest = rest;
        Ok(*taken)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, OpenwireMalformed> {
        Ok(u8::from_be_bytes(self.chunk()?))
    }

    pub(crate) fn u16(&mut self) -> Result<u16, OpenwireMalformed> {
        Ok(u16::from_be_bytes(self.chunk()?))
    }

    pub(crate) fn i16(&mut self) -> Result<i16, OpenwireMalformed> {
        Ok(i16::from_be_bytes(self.chunk()?))
    }

    pub(crate) fn u32(&mut self) -> Result<u32, OpenwireMalformed> {
        Ok(u32::from_be_bytes(self.chunk()?))
    }

    pub(crate) fn i32(&mut self) -> Result<i32, OpenwireMalformed> {
        Ok(i32::from_be_bytes(self.chunk()?))
    }

    pub(crate) fn i64(&mut self) -> Result<i64, OpenwireMalformed> {
        Ok(i64::from_be_bytes(self.chunk()?))
    }

    /// A non-negative 32-bit length. The rest must have at least `unit` bytes per item.
    pub(crate) fn length(&mut self, unit: usize) -> Result<usize, OpenwireMalformed> {
        let length = self.i32()?;
        let size =
            usize::try_from(length).map_err(|_| OpenwireMalformed::NegativeLength { length })?;
        if size.saturating_mul(unit) > self.rest.len() {
            return Err(OpenwireMalformed::Truncated);
        }
        Ok(size)
    }

    /// `i32 length | bytes`.
    pub(crate) fn sized_bytes(&mut self) -> Result<&'a [u8], OpenwireMalformed> {
        let length = self.length(1)?;
        self.take(length)
    }
}
