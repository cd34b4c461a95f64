//! Binary encoding: LEB128 numbers and length-prefixed byte strings. Every log entry and checkpoint
//! of this crate is written and read with it.

const NUMBER_BYTES_MAX: usize = u64::BITS.div_ceil(7) as usize;

/// Bytes that cannot be decoded. They come from our own disk and have passed a checksum, so this
/// means a bug or a newer format version, never an error of a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Undecodable(pub &'static str);

impl std::fmt::Display for Undecodable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "undecodable {}", self.0)
    }
}

impl std::error::Error for Undecodable {}

/// Appends values to a buffer.
pub trait ByteWriter {
    fn put_u8(&mut self, value: u8);
    fn put_number(&mut self, value: u64);
    fn put_bytes(&mut self, value: &[u8]);

    fn put_flag(&mut self, value: bool) {
        self.put_u8(u8::from(value));
    }

    fn put_str(&mut self, value: &str) {
        self.put_bytes(value.as_bytes());
    }

    /// Zigzag encoding, so that small negative numbers stay short.
    fn put_signed(&mut self, value: i64) {
        self.put_number(((value << 1) ^ (value >> 63)) as u64);
    }

    fn put_option<T>(&mut self, value: Option<T>, put: impl FnOnce(&mut Self, T))
    where
        Self: Sized,
    {
        match value {
            Some(inner) => {
                self.put_u8(1);
                put(self, inner);
            }
            None => self.put_u8(0),
        }
    }
}

impl ByteWriter for Vec<u8> {
    fn put_u8(&mut self, value: u8) {
        self.push(value);
    }

    #[inline]
    fn put_number(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.push(value as u8);
    }

    fn put_bytes(&mut self, value: &[u8]) {
        self.put_number(value.len() as u64);
        if !value.is_empty() {
            self.extend_from_slice(value);
        }
    }
}

/// Like [`ByteWriter::put_bytes`] for what `write` appends, without a buffer in between.
pub fn put_sized(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.push(0);
    write(out);
    let length = out.len() - start - 1;
    if length < 0x80 {
        out[start] = length as u8;
    } else {
        let mut prefix = Vec::new();
        prefix.put_number(length as u64);
        out.splice(start..=start, prefix);
    }
}

/// Reads values from the front of a slice.
#[derive(Clone, Copy, Debug)]
pub struct ByteReader<'a> {
    rest: &'a [u8],
}

impl<'a> ByteReader<'a> {
    pub fn new(bytes: &'a [u8]) -> ByteReader<'a> {
        ByteReader { rest: bytes }
    }

    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    pub fn u8(&mut self) -> Result<u8, Undecodable> {
        let (first, rest) = self.rest.split_first().ok_or(Undecodable("end of bytes"))?;
        self.rest = rest;
        Ok(*first)
    }

    pub fn flag(&mut self) -> Result<bool, Undecodable> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Undecodable("flag")),
        }
    }

    #[inline]
    pub fn number(&mut self) -> Result<u64, Undecodable> {
        // Most numbers are short.
        if let [byte @ 0..0x80, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(u64::from(*byte));
        }
        self.long_number()
    }

    #[inline(never)]
    fn long_number(&mut self) -> Result<u64, Undecodable> {
        let mut value = 0u64;
        for at in 0..NUMBER_BYTES_MAX {
            let byte = *self.rest.get(at).ok_or(Undecodable("end of bytes"))?;
            value |= u64::from(byte & 0x7f) << (7 * at);
            if byte & 0x80 == 0 {
                self.rest = &self.rest[at + 1..];
                return Ok(value);
            }
        }
        Err(Undecodable("number"))
    }

    #[inline(always)]
    pub fn u32(&mut self) -> Result<u32, Undecodable> {
        u32::try_from(self.number()?).map_err(|_| Undecodable("u32"))
    }

    pub fn signed(&mut self) -> Result<i64, Undecodable> {
        let raw = self.number()?;
        Ok((raw >> 1) as i64 ^ -((raw & 1) as i64))
    }

    pub fn take(&mut self, length: usize) -> Result<&'a [u8], Undecodable> {
        let (taken, rest) = self
            .rest
            .split_at_checked(length)
            .ok_or(Undecodable("end of bytes"))?;
        self.rest = rest;
        Ok(taken)
    }

    pub fn take_rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.rest)
    }

    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], Undecodable> {
        let length = self.number()?;
        self.take(usize::try_from(length).map_err(|_| Undecodable("length"))?)
    }

    #[inline]
    pub fn str(&mut self) -> Result<&'a str, Undecodable> {
        match self.bytes()? {
            [] => Ok(""),
            bytes => std::str::from_utf8(bytes).map_err(|_| Undecodable("text")),
        }
    }

    pub fn option<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, Undecodable>,
    ) -> Result<Option<T>, Undecodable> {
        if self.flag()? {
            read(self).map(Some)
        } else {
            Ok(None)
        }
    }

    /// A count of items. Fails if it exceeds the number of remaining bytes, so that a corrupt count
    /// cannot cause a huge allocation.
    pub fn count(&mut self) -> Result<usize, Undecodable> {
        let count = usize::try_from(self.number()?).map_err(|_| Undecodable("count"))?;
        if count > self.rest.len() {
            Err(Undecodable("count"))
        } else {
            Ok(count)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_that_are_written_in_place_get_the_same_prefix() {
        for length in [0, 1, 127, 128, 16_383, 16_384] {
            let value = vec![7; length];
            let (mut in_place, mut copied) = (vec![9], vec![9]);
            put_sized(&mut in_place, |out| out.extend(&value));
            copied.put_bytes(&value);
            assert_eq!(in_place, copied);
        }
    }

    #[test]
    fn values_round_trip() {
        let mut bytes = Vec::new();
        for value in [0, 1, 127, 128, u64::from(u32::MAX), u64::MAX] {
            bytes.put_number(value);
        }
        for value in [0i64, -1, 1, i64::MIN, i64::MAX] {
            bytes.put_signed(value);
        }
        bytes.put_str("é");
        bytes.put_option(Some(7u64), |out, value| out.put_number(value));
        bytes.put_option(None::<u64>, |out, value| out.put_number(value));
        let mut reader = ByteReader::new(&bytes);
        for value in [0, 1, 127, 128, u64::from(u32::MAX), u64::MAX] {
            assert_eq!(reader.number(), Ok(value));
        }
        for value in [0i64, -1, 1, i64::MIN, i64::MAX] {
            assert_eq!(reader.signed(), Ok(value));
        }
        assert_eq!(reader.str(), Ok("é"));
        assert_eq!(reader.option(|r| r.number()), Ok(Some(7)));
        assert_eq!(reader.option(|r| r.number()), Ok(None));
        assert!(reader.is_empty());
    }

    #[test]
    fn truncated_bytes_are_undecodable() {
        let mut bytes = Vec::new();
        bytes.put_number(300);
        bytes.put_str("orders");
        for end in 0..bytes.len() {
            let mut reader = ByteReader::new(&bytes[..end]);
            assert!(reader.number().and_then(|_| reader.str()).is_err());
        }
    }
}
