//! As much of Protocol Buffers as the generator's calls need.

const VARINT: u64 = 0;
const FIXED_64: u64 = 1;
const BYTES: u64 = 2;
const FIXED_32: u64 = 5;

/// An encoded message, to which fields are appended.
#[derive(Clone, Default)]
pub struct BenchProto(pub Vec<u8>);

impl BenchProto {
    pub fn number(mut self, field: u64, value: u64) -> BenchProto {
        self.varint(field << 3 | VARINT);
        self.varint(value);
        self
    }

    /// A string, bytes or a nested message.
    pub fn bytes(mut self, field: u64, value: impl AsRef<[u8]>) -> BenchProto {
        self = self.length(field, value.as_ref().len());
        self.0.extend_from_slice(value.as_ref());
        self
    }

    /// The start of such a field. Its content must follow.
    pub fn length(mut self, field: u64, bytes: usize) -> BenchProto {
        self.varint(field << 3 | BYTES);
        self.varint(bytes as u64);
        self
    }

    fn varint(&mut self, mut value: u64) {
        while value >= 0x80 {
            self.0.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.0.push(value as u8);
    }
}

impl AsRef<[u8]> for BenchProto {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

pub fn proto() -> BenchProto {
    BenchProto::default()
}

fn varint(input: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *input.split_off_first()?;
        value |= u64::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

/// Each field with its number, its numeric value and its bytes, up to the first malformed one.
fn fields(mut input: &[u8]) -> impl Iterator<Item = (u64, u64, &[u8])> {
    std::iter::from_fn(move || {
        let key = varint(&mut input)?;
        let (value, length) = match key & 7 {
            VARINT => (varint(&mut input)?, 0),
            FIXED_64 => (0, 8),
            BYTES => (0, usize::try_from(varint(&mut input)?).ok()?),
            FIXED_32 => (0, 4),
            _ => return None,
        };
        Some((key >> 3, value, input.split_off(..length)?))
    })
}

/// Zero if the field is missing.
pub fn number(message: &[u8], field: u64) -> u64 {
    let found = fields(message).find(|(number, ..)| *number == field);
    found.map_or(0, |(_, value, _)| value)
}

pub fn bytes(message: &[u8], field: u64) -> Option<&[u8]> {
    let found = fields(message).find(|(number, ..)| *number == field);
    found.map(|(.., bytes)| bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_written_and_found() {
        let message = proto().number(1, 150).bytes(2, "ab").number(16, u64::MAX).0;
        assert_eq!(message[..7], [0x08, 0x96, 0x01, 0x12, 2, b'a', b'b']);
        assert_eq!((number(&message, 1), number(&message, 16)), (150, u64::MAX));
        assert_eq!(
            (bytes(&message, 2), bytes(&message, 3)),
            (Some(&b"ab"[..]), None)
        );
        for cut in 0..message.len() {
            assert_eq!(number(&message[..cut], 16), 0);
        }
    }
}
