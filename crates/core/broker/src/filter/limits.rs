//! The size of a predicate, and the budget of a parser for copies of operands.

use super::{Literal, Operand, Predicate};
use crate::refusal::Refusal;

/// The maximum size of a predicate. Predicates, operands, texts of a set and criteria count as
/// nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FilterLimits {
    pub nodes: usize,
    pub depth: usize,
}

impl FilterLimits {
    /// The limits for predicates from clients and from the log. They must never shrink, because an
    /// existing log may contain a predicate of this size.
    pub const STORED: FilterLimits = FilterLimits {
        nodes: 4096,
        depth: 128,
    };
}

impl Predicate {
    /// Refuses a predicate that is too large to evaluate or store.
    pub fn check(&self, limits: FilterLimits) -> Result<(), Refusal> {
        PredicateSize::new(limits)
            .predicate(self, 1)
            .map_err(|over| over.refusal(limits))
    }
}

impl Operand {
    /// Refuses an operand that no predicate within the limits can have.
    pub fn check(&self, limits: FilterLimits) -> Result<(), Refusal> {
        PredicateSize::new(limits)
            .operand(self, 1)
            .map_err(|over| over.refusal(limits))
    }
}

/// What one parse may copy. `a BETWEEN 1 AND 2` has `a` twice, so that each level of nesting can double
/// the size of a predicate.
pub struct OperandCopies(PredicateSize);

impl Default for OperandCopies {
    fn default() -> OperandCopies {
        OperandCopies(PredicateSize::new(FilterLimits::STORED))
    }
}

impl OperandCopies {
    /// The names and texts of all copies.
    pub const BYTES_MAX: usize = 1 << 20;

    /// Whether the copies have exceeded their number or size.
    pub fn has_refused(&self) -> bool {
        self.0.nodes > self.0.limits.nodes || self.0.bytes > OperandCopies::BYTES_MAX
    }

    /// Refuses before it copies.
    pub fn copy(&mut self, operand: &Operand) -> Result<Operand, Refusal> {
        let added = self.0.operand(operand, 1);
        added.map_err(|over| over.refusal(self.0.limits))?;
        if self.0.bytes > OperandCopies::BYTES_MAX {
            return Err(Refusal::LimitReached {
                limit: "bytes in a filter",
                max: OperandCopies::BYTES_MAX as u64,
            });
        }
        Ok(operand.clone())
    }
}

/// The limit that a predicate exceeds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ExceededLimit {
    Nodes,
    Depth,
}

impl ExceededLimit {
    fn refusal(self, limits: FilterLimits) -> Refusal {
        let (limit, max) = match self {
            ExceededLimit::Nodes => ("nodes in a filter", limits.nodes as u64),
            ExceededLimit::Depth => ("levels in a filter", limits.depth as u64),
        };
        Refusal::LimitReached { limit, max }
    }
}

/// Adds up the size of trees. It stops at the limits, so a malicious tree cannot overflow the stack.
pub(super) struct PredicateSize {
    limits: FilterLimits,
    nodes: usize,
    bytes: usize,
}

impl PredicateSize {
    pub fn new(limits: FilterLimits) -> PredicateSize {
        PredicateSize {
            limits,
            nodes: 0,
            bytes: 0,
        }
    }

    pub fn add(&mut self, nodes: usize, depth: usize) -> Result<(), ExceededLimit> {
        if depth > self.limits.depth {
            return Err(ExceededLimit::Depth);
        }
        self.nodes = self.nodes.saturating_add(nodes);
        match self.nodes > self.limits.nodes {
            true => Err(ExceededLimit::Nodes),
            false => Ok(()),
        }
    }

    fn predicate(&mut self, predicate: &Predicate, depth: usize) -> Result<(), ExceededLimit> {
        self.add(1, depth)?;
        match predicate {
            Predicate::Constant(_) => Ok(()),
            Predicate::Not(inner) => self.predicate(inner, depth + 1),
            Predicate::And(parts) | Predicate::Or(parts) => parts
                .iter()
                .try_for_each(|part| self.predicate(part, depth + 1)),
            Predicate::Compare { left, right, .. } => {
                self.operand(left, depth + 1)?;
                self.operand(right, depth + 1)
            }
            Predicate::Holds(operand) | Predicate::IsUnknown(operand) => {
                self.operand(operand, depth + 1)
            }
            Predicate::Like {
                operand, pattern, ..
            } => {
                self.bytes += pattern.len();
                self.operand(operand, depth + 1)
            }
            Predicate::In { operand, texts } => {
                self.operand(operand, depth + 1)?;
                self.bytes += texts.iter().map(|text| text.len()).sum::<usize>();
                self.add(texts.count(), depth)
            }
            // No operand that a parser copies has them.
            Predicate::Headers { criteria, .. } => self.add(criteria.len(), depth),
        }
    }

    fn operand(&mut self, operand: &Operand, depth: usize) -> Result<(), ExceededLimit> {
        self.add(1, depth)?;
        match operand {
            Operand::Literal(Literal::Text(text))
            | Operand::Property(text)
            | Operand::PropertyText(text) => self.bytes += text.len(),
            Operand::Literal(Literal::Bytes(bytes) | Literal::Structure(bytes)) => {
                self.bytes += bytes.len();
            }
            Operand::Literal(_) | Operand::Now => {}
            Operand::Truth(predicate) => self.predicate(predicate, depth + 1)?,
            Operand::Negate(inner) | Operand::OnlyText(inner) => self.operand(inner, depth + 1)?,
            Operand::Arithmetic { left, right, .. } | Operand::Numeric { left, right, .. } => {
                self.operand(left, depth + 1)?;
                self.operand(right, depth + 1)?;
            }
        }
        Ok(())
    }
}
