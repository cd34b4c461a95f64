//! Arrays, without an allocation: a decoded one stays in the frame, and one to encode borrows a slice.

use std::fmt;

use crate::code::StreamMalformed;
use crate::fields::{StreamField, read};

/// An array of fields. Lists with the same items are equal.
#[derive(Clone, Copy)]
pub struct StreamList<'a, T> {
    /// Empty in a decoded list.
    items: &'a [T],
    /// Checked. Empty in a list of `items`.
    encoded: &'a [u8],
    count: usize,
}

/// Properties or arguments.
pub type StreamPairs<'a> = StreamList<'a, (&'a str, &'a str)>;

impl<'a, T> StreamList<'a, T> {
    pub const EMPTY: Self = Self::of(&[]);

    pub const fn of(items: &'a [T]) -> Self {
        StreamList {
            items,
            encoded: &[],
            count: items.len(),
        }
    }

    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl<'a, T: StreamField<'a>> StreamList<'a, T> {
    pub fn iter(&self) -> StreamItems<'a, T> {
        StreamItems(*self)
    }
}

impl<'a> StreamPairs<'a> {
    /// Of several values for one key, the last counts, as in RabbitMQ.
    pub fn get(&self, key: &str) -> Option<&'a str> {
        let found = self.iter().filter(|pair| pair.0 == key).last();
        found.map(|pair| pair.1)
    }
}

impl<'a, T: StreamField<'a>> StreamField<'a> for StreamList<'a, T> {
    fn read(input: &mut &'a [u8]) -> Result<Self, StreamMalformed> {
        let count = u32::read(input)? as usize;
        let whole = *input;
        // Each item takes a byte at least, so a false count ends with the frame.
        for _ in 0..count {
            T::read(input)?;
        }
        let encoded = whole.split_at(whole.len() - input.len()).0;
        Ok(StreamList {
            items: &[],
            encoded,
            count,
        })
    }

    fn put(self, out: &mut Vec<u8>) {
        (self.count as u32).put(out);
        out.extend_from_slice(self.encoded);
        self.items.iter().for_each(|item| item.put(out));
    }
}

impl<T> Default for StreamList<'_, T> {
    fn default() -> Self {
        Self::EMPTY
    }
}

impl<'a, T: StreamField<'a> + PartialEq> PartialEq for StreamList<'a, T> {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl<'a, T: StreamField<'a> + Eq> Eq for StreamList<'a, T> {}

impl<'a, T: StreamField<'a> + fmt::Debug> fmt::Debug for StreamList<'a, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<'a, T: StreamField<'a>> IntoIterator for StreamList<'a, T> {
    type Item = T;
    type IntoIter = StreamItems<'a, T>;

    fn into_iter(self) -> StreamItems<'a, T> {
        StreamItems(self)
    }
}

/// The rest of a [`StreamList`].
#[derive(Clone)]
pub struct StreamItems<'a, T>(StreamList<'a, T>);

impl<'a, T: StreamField<'a>> Iterator for StreamItems<'a, T> {
    type Item = T;

    #[inline]
    fn next(&mut self) -> Option<T> {
        let list = &mut self.0;
        list.count = list.count.checked_sub(1)?;
        match list.items.split_off_first() {
            Some(item) => Some(*item),
            None => read(&mut list.encoded).ok(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.0.count, Some(self.0.count))
    }
}

impl<'a, T: StreamField<'a>> ExactSizeIterator for StreamItems<'a, T> {}
