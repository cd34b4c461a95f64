//! Little-endian fields, for peer messages, membership entries and checkpoints.

use store::{LogIndex, Term};

/// Terms stay far below the end of their type, so that counting up cannot overflow.
const TERM_MAX: u64 = 1 << 62;

/// Bytes that this version cannot have written. The text says what was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct BadBytes(pub &'static str);

pub(crate) struct ByteCursor<'a>(&'a [u8]);

impl<'a> ByteCursor<'a> {
    pub fn new(bytes: &'a [u8]) -> ByteCursor<'a> {
        ByteCursor(bytes)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], BadBytes> {
        let (first, rest) = self.0.split_first_chunk().ok_or(TOO_SHORT)?;
        self.0 = rest;
        Ok(*first)
    }

    pub fn u8(&mut self) -> Result<u8, BadBytes> {
        self.array().map(u8::from_le_bytes)
    }

    pub fn u32(&mut self) -> Result<u32, BadBytes> {
        self.array().map(u32::from_le_bytes)
    }

    pub fn u64(&mut self) -> Result<u64, BadBytes> {
        self.array().map(u64::from_le_bytes)
    }

    pub fn u128(&mut self) -> Result<u128, BadBytes> {
        self.array().map(u128::from_le_bytes)
    }

    pub fn flag(&mut self) -> Result<bool, BadBytes> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(BadBytes("a flag that is neither 0 nor 1")),
        }
    }

    /// An index that has a successor.
    pub fn index(&mut self) -> Result<LogIndex, BadBytes> {
        match self.u64()? {
            number if number < LogIndex::MAX.number() => Ok(LogIndex::new(number)),
            _ => Err(BadBytes("an index beyond the largest")),
        }
    }

    /// A term, or 0 for none.
    pub fn term_or_zero(&mut self) -> Result<Term, BadBytes> {
        match self.u64()? {
            number @ ..=TERM_MAX => Ok(Term(number)),
            _ => Err(BadBytes("a term beyond the largest")),
        }
    }

    pub fn term(&mut self) -> Result<Term, BadBytes> {
        match self.term_or_zero()? {
            Term(0) => Err(BadBytes("the term 0")),
            term => Ok(term),
        }
    }

    /// Bytes after their number.
    pub fn counted(&mut self, bytes_max: usize) -> Result<&'a [u8], BadBytes> {
        let length = usize::from(u16::from_le_bytes(self.array()?));
        if length > bytes_max {
            return Err(BadBytes("a field that is longer than its limit"));
        }
        let (first, rest) = self.0.split_at_checked(length).ok_or(TOO_SHORT)?;
        self.0 = rest;
        Ok(first)
    }

    pub fn text(&mut self, bytes_max: usize) -> Result<String, BadBytes> {
        str::from_utf8(self.counted(bytes_max)?)
            .map(str::to_owned)
            .map_err(|_| BadBytes("a text that is not UTF-8"))
    }

    pub fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.0)
    }

    pub fn end(self) -> Result<(), BadBytes> {
        match self.0 {
            [] => Ok(()),
            _ => Err(BadBytes("bytes after the last field")),
        }
    }
}

const TOO_SHORT: BadBytes = BadBytes("fewer bytes than fields");

pub(crate) trait PutBytes {
    fn put_u32(&mut self, value: u32);
    fn put_u64(&mut self, value: u64);
    fn put_u128(&mut self, value: u128);
    fn put_counted(&mut self, bytes: &[u8]);
}

impl PutBytes for Vec<u8> {
    fn put_u32(&mut self, value: u32) {
        self.extend_from_slice(&value.to_le_bytes());
    }

    fn put_u64(&mut self, value: u64) {
        self.extend_from_slice(&value.to_le_bytes());
    }

    fn put_u128(&mut self, value: u128) {
        self.extend_from_slice(&value.to_le_bytes());
    }

    fn put_counted(&mut self, bytes: &[u8]) {
        let length = u16::try_from(bytes.len()).expect("callers limit the length");
        self.extend_from_slice(&length.to_le_bytes());
        self.extend_from_slice(bytes);
    }
}
