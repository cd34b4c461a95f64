//! Maps tokens to pending requests. A token is `generation 24 | slot 20 | part 20`: a request with
//! many queries to the broker has one slot and numbers its parts.

use broker::id::Token;

const PART_BITS: u32 = 20;
const SLOT_BITS: u32 = 20;
const GENERATION_BITS: u32 = 24;

/// Maximum number of pending requests, over all connections.
pub const SLOTS_MAX: usize = 1 << SLOT_BITS;
/// Maximum number of parts per request.
pub const PARTS_MAX: usize = 1 << PART_BITS;

/// Values by token. The generation distinguishes tokens that reuse a slot.
#[derive(Debug)]
pub struct TokenMap<T> {
    slots: Vec<TokenSlot<T>>,
    free: Vec<u32>,
}

#[derive(Debug)]
struct TokenSlot<T> {
    generation: u32,
    value: Option<T>,
}

impl<T> Default for TokenMap<T> {
    fn default() -> TokenMap<T> {
        TokenMap {
            slots: Vec::new(),
            free: Vec::new(),
        }
    }
}

fn token_of(slot_index: usize, generation: u32) -> Token {
    Token(u64::from(generation) << (PART_BITS + SLOT_BITS) | (slot_index as u64) << PART_BITS)
}

fn slot_index(token: Token) -> usize {
    (token.0 >> PART_BITS) as usize & (SLOTS_MAX - 1)
}

fn generation(token: Token) -> u32 {
    (token.0 >> (PART_BITS + SLOT_BITS)) as u32
}

/// The part number in a token.
pub fn part(token: Token) -> usize {
    token.0 as usize & (PARTS_MAX - 1)
}

/// The token for one part of a request.
pub fn with_part(token: Token, part: usize) -> Token {
    assert!(
        part < PARTS_MAX,
        "the parts of a request are limited before they are asked for"
    );
    Token(token.0 & !(PARTS_MAX as u64 - 1) | part as u64)
}

impl<T> TokenMap<T> {
    /// `None` if all slots are in use.
    pub fn insert(&mut self, value: T) -> Option<Token> {
        let at = match self.free.pop() {
            Some(at) => at as usize,
            None if self.slots.len() < SLOTS_MAX => {
                self.slots.push(TokenSlot {
                    generation: 0,
                    value: None,
                });
                self.slots.len() - 1
            }
            None => return None,
        };
        let slot = &mut self.slots[at];
        slot.value = Some(value);
        Some(token_of(at, slot.generation))
    }

    pub fn iter(&self) -> impl Iterator<Item = (Token, &T)> {
        let slots = self.slots.iter().enumerate();
        slots.filter_map(|(at, slot)| Some((token_of(at, slot.generation), slot.value.as_ref()?)))
    }

    pub fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub fn get_mut(&mut self, token: Token) -> Option<&mut T> {
        let slot = self.slots.get_mut(slot_index(token))?;
        if slot.generation == generation(token) {
            slot.value.as_mut()
        } else {
            None
        }
    }

    pub fn take(&mut self, token: Token) -> Option<T> {
        self.get_mut(token)?;
        self.take_at(slot_index(token))
    }

    fn take_at(&mut self, at: usize) -> Option<T> {
        let slot = self.slots.get_mut(at)?;
        let value = slot.value.take()?;
        slot.generation = (slot.generation + 1) & ((1 << GENERATION_BITS) - 1);
        self.free.push(at as u32);
        Some(value)
    }

    /// Removes the values for which `keep` returns false.
    pub fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        for at in 0..self.slots.len() {
            if self.slots[at]
                .value
                .as_ref()
                .is_some_and(|value| !keep(value))
            {
                self.take_at(at);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_token_finds_nothing() {
        let mut pending = TokenMap::default();
        let first = pending.insert('a').unwrap();
        let second = pending.insert('b').unwrap();
        assert_eq!(pending.get_mut(with_part(first, 77)), Some(&mut 'a'));
        assert_eq!(part(with_part(first, 77)), 77);
        assert_eq!(pending.take(first), Some('a'));
        assert_eq!(pending.take(first), None);
        let third = pending.insert('c').unwrap();
        assert_ne!(first, third);
        assert_eq!(pending.take(first), None);
        pending.retain(|value| *value == 'c');
        assert_eq!(
            (pending.take(second), pending.take(third)),
            (None, Some('c'))
        );
    }
}
