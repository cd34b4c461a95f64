//! Decodes certificates and lists of revoked ones.
//!
//! The `der` library allocates the length that a value claims before it finds the bytes missing, so a short
//! certificate of a stranger could ask for 256 MB. [`decode`] checks the lengths first.

use x509_cert::der::{Decode, Error, ErrorKind, Header, Reader, SliceReader};

/// No field that the library decodes lies deeper.
const DEPTH_MAX: u8 = 16;

pub fn decode<'a, T: Decode<'a>>(bytes: &'a [u8]) -> Result<T, Error> {
    check_lengths(bytes, DEPTH_MAX)?;
    T::from_der(bytes)
}

/// Leaves other mistakes to the library, which accepts them in values that it does not look into.
fn check_lengths(values: &[u8], depth: u8) -> Result<(), Error> {
    let mut reader = SliceReader::new(values)?;
    while let Ok(header) = Header::decode(&mut reader) {
        let content = reader.read_slice(header.length);
        let content = content.map_err(|_| ErrorKind::Overlength)?;
        if header.tag.is_constructed() && depth > 0 {
            check_lengths(content, depth - 1)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use x509_cert::name::Name;

    use super::*;

    #[test]
    fn a_value_that_claims_more_than_there_is_does_not_reach_the_library() {
        let name = |value: &[u8; 6]| {
            [b"\x30\x0f\x31\x0d\x30\x0b\x06\x03\x55\x04\x03", &value[..]].concat()
        };
        let whole: Name = decode(&name(b"\x0c\x04shop")).unwrap();
        assert_eq!(whole.to_string(), "CN=shop");
        let claimed = decode::<Name>(&name(b"\x0c\x84\x0f\xff\xff\xff"));
        assert_eq!(claimed.unwrap_err().kind(), ErrorKind::Overlength);
    }
}
