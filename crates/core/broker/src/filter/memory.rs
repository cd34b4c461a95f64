//! The memory of a predicate, for the [account](crate::memory).

use super::{HeaderMatch, Literal, Operand, Predicate};

/// What the allocator takes for a block of this size.
pub(super) fn allocated(bytes: usize) -> u64 {
    if bytes == 0 {
        0
    } else {
        (bytes as u64 + 8).next_multiple_of(16).max(32)
    }
}

impl Predicate {
    /// The memory of a boxed predicate that has passed [`Predicate::check`].
    pub fn memory_bytes(&self) -> u64 {
        allocated(size_of::<Predicate>()) + self.heap_bytes()
    }

    fn heap_bytes(&self) -> u64 {
        match self {
            Predicate::Constant(_) => 0,
            Predicate::Not(inner) => inner.memory_bytes(),
            Predicate::And(parts) | Predicate::Or(parts) => {
                allocated(parts.capacity() * size_of::<Predicate>())
                    + parts.iter().map(Predicate::heap_bytes).sum::<u64>()
            }
            Predicate::Compare { left, right, .. } => left.heap_bytes() + right.heap_bytes(),
            Predicate::Holds(operand) | Predicate::IsUnknown(operand) => operand.heap_bytes(),
            Predicate::Like {
                operand, pattern, ..
            } => operand.heap_bytes() + allocated(pattern.len()),
            Predicate::In { operand, texts } => operand.heap_bytes() + texts.memory_bytes(),
            Predicate::Headers { criteria, .. } => {
                let of_one = |it: &HeaderMatch| {
                    allocated(it.name.len()) + it.value.as_ref().map_or(0, Literal::heap_bytes)
                };
                allocated(criteria.capacity() * size_of::<HeaderMatch>())
                    + criteria.iter().map(of_one).sum::<u64>()
            }
        }
    }
}

impl Operand {
    fn heap_bytes(&self) -> u64 {
        let boxed = |operand: &Operand| allocated(size_of::<Operand>()) + operand.heap_bytes();
        match self {
            Operand::Literal(literal) => literal.heap_bytes(),
            Operand::Property(name) | Operand::PropertyText(name) => allocated(name.len()),
            Operand::Truth(predicate) => predicate.memory_bytes(),
            Operand::Negate(inner) | Operand::OnlyText(inner) => boxed(inner),
            Operand::Arithmetic { left, right, .. } | Operand::Numeric { left, right, .. } => {
                boxed(left) + boxed(right)
            }
            Operand::Now => 0,
        }
    }
}

impl Literal {
    fn heap_bytes(&self) -> u64 {
        match self {
            Literal::Text(text) => allocated(text.len()),
            Literal::Bytes(bytes) | Literal::Structure(bytes) => allocated(bytes.len()),
            Literal::Null
            | Literal::Bool(_)
            | Literal::Int(_)
            | Literal::Long(_)
            | Literal::Double(_) => 0,
        }
    }
}
