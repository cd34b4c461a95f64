//! The texts of an `IN` list, in two allocations however many they are.

use std::fmt;

use super::memory::allocated;

/// Texts in their given order. Each takes four bytes more than its length.
#[derive(Clone, PartialEq, Eq)]
pub struct TextList {
    joined: Box<str>,
    lengths: Box<[u32]>,
}

impl TextList {
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &str> {
        let mut rest = &*self.joined;
        self.lengths.iter().map(move |length| {
            let (text, after) = rest.split_at(*length as usize);
            rest = after;
            text
        })
    }

    pub(super) fn count(&self) -> usize {
        self.lengths.len()
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        allocated(self.joined.len()) + allocated(size_of_val(&*self.lengths))
    }
}

impl<T: AsRef<str>> FromIterator<T> for TextList {
    fn from_iter<I: IntoIterator<Item = T>>(texts: I) -> TextList {
        let (mut joined, mut lengths) = (String::new(), Vec::new());
        for text in texts {
            joined.push_str(text.as_ref());
            lengths.push(u32::try_from(text.as_ref().len()).expect("no frame has 4 GB"));
        }
        // Copies, because to shrink the buffers would leave holes in the heap.
        TextList {
            joined: joined.as_str().into(),
            lengths: lengths.as_slice().into(),
        }
    }
}

impl fmt::Debug for TextList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
