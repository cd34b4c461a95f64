//! Keeps the unique key of a message until it is stored.

/// A unique key, stored inline if it has the usual length.
#[derive(Debug)]
pub enum InlineKey {
    Short { bytes: [u8; 56], length: u8 },
    Long(Box<str>),
}

impl InlineKey {
    pub fn new(text: &str) -> InlineKey {
        let mut bytes = [0; 56];
        match bytes.get_mut(..text.len()) {
            Some(place) => {
                place.copy_from_slice(text.as_bytes());
                InlineKey::Short {
                    bytes,
                    length: text.len() as u8,
                }
            }
            None => InlineKey::Long(text.into()),
        }
    }

    pub fn as_str(&self) -> &str {
        match self {
            InlineKey::Short { bytes, length } => {
                let text = bytes.get(..usize::from(*length)).unwrap_or_default();
                std::str::from_utf8(text).unwrap_or_default()
            }
            InlineKey::Long(text) => text,
        }
    }
}
