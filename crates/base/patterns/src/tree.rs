//! The syntax tree of a pattern.

use crate::set::UnitSet;

pub(crate) struct PatternTree {
    pub root: PatternNode,
    pub sets: Vec<UnitSet>,
    pub group_count: usize,
    /// The number of the group for each reference; 0 is the whole pattern.
    pub references: Vec<usize>,
    pub unit: PatternUnit,
}

/// What a set matches one of.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PatternUnit {
    Byte,
    Character,
}

pub(crate) enum PatternNode {
    Byte(u8),
    /// An index of [`PatternTree::sets`].
    Set(usize),
    Anchor(PatternAnchor),
    Sequence(Vec<PatternNode>),
    /// Has at least one alternative.
    Choice(Vec<PatternNode>),
    /// A capturing group with its number.
    Group(usize, Box<PatternNode>),
    Repeat(Quantifier, Box<PatternNode>),
    Atomic(Box<PatternNode>),
    Look(LookAround),
    /// `reference` is an index of [`PatternTree::references`], as in the other variants.
    Backreference {
        reference: usize,
        ignores_case: bool,
    },
    Call {
        reference: usize,
    },
    Conditional {
        test: GroupTest,
        yes: Box<PatternNode>,
        no: Box<PatternNode>,
    },
    Fail,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PatternAnchor {
    Start,
    LineStart,
    End,
    /// The end, or before a line feed that is the last byte.
    LastLineEnd,
    LineEnd,
    WordBoundary,
    NoWordBoundary,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Quantifier {
    pub min: u32,
    pub max: Option<u32>,
    pub is_greedy: bool,
}

pub(crate) struct LookAround {
    pub is_behind: bool,
    pub is_negated: bool,
    pub node: Box<PatternNode>,
}

/// The condition of a conditional group.
pub(crate) enum GroupTest {
    Captured { reference: usize },
    Look(LookAround),
    Never,
}

impl PatternUnit {
    /// Whether a unit can begin at this position.
    pub fn is_boundary(self, text: &str, at: usize) -> bool {
        self == PatternUnit::Byte || text.is_char_boundary(at)
    }

    /// The code and the length of the unit at a position.
    pub fn read(self, text: &str, at: usize) -> Option<(u32, usize)> {
        match self {
            PatternUnit::Byte => Some((u32::from(*text.as_bytes().get(at)?), 1)),
            PatternUnit::Character => {
                let first = text.get(at..)?.chars().next()?;
                Some((first.into(), first.len_utf8()))
            }
        }
    }
}

impl Quantifier {
    /// How many copies of its operand replace a counter.
    pub fn copies(self) -> usize {
        self.max.unwrap_or(self.min).max(1) as usize
    }
}

impl PatternNode {
    /// Bounds for the number of bytes that the node matches.
    pub fn lengths(&self, unit: PatternUnit) -> (usize, usize) {
        let either = |a: (usize, usize), b: (usize, usize)| (a.0.min(b.0), a.1.max(b.1));
        let both = |a: (usize, usize), b: (usize, usize)| {
            (a.0.saturating_add(b.0), a.1.saturating_add(b.1))
        };
        let of = |node: &PatternNode| node.lengths(unit);
        match self {
            PatternNode::Set(_) if unit == PatternUnit::Character => (1, 4),
            PatternNode::Byte(_) | PatternNode::Set(_) => (1, 1),
            PatternNode::Anchor(_) | PatternNode::Look(_) | PatternNode::Fail => (0, 0),
            PatternNode::Sequence(nodes) => nodes.iter().map(of).fold((0, 0), both),
            PatternNode::Choice(nodes) => nodes.iter().map(of).fold((usize::MAX, 0), either),
            PatternNode::Group(_, node) | PatternNode::Atomic(node) => of(node),
            PatternNode::Repeat(quantifier, node) => {
                let (min, max) = of(node);
                let times = quantifier.max.map_or(usize::MAX, |max| max as usize);
                (
                    min.saturating_mul(quantifier.min as usize),
                    max.saturating_mul(times),
                )
            }
            PatternNode::Backreference { .. } | PatternNode::Call { .. } => (0, usize::MAX),
            PatternNode::Conditional { yes, no, .. } => either(of(yes), of(no)),
        }
    }

    /// An upper bound for the number of its instructions, if no repetition has a counter.
    pub fn unrolled_size(&self) -> usize {
        let sum = |nodes: &[PatternNode], each: usize| {
            let sizes = nodes.iter().map(PatternNode::unrolled_size);
            sizes.fold(1usize, |sum, size| {
                sum.saturating_add(size).saturating_add(each)
            })
        };
        match self {
            PatternNode::Byte(_)
            | PatternNode::Set(_)
            | PatternNode::Anchor(_)
            | PatternNode::Backreference { .. }
            | PatternNode::Call { .. }
            | PatternNode::Fail => 1,
            PatternNode::Sequence(nodes) => sum(nodes, 0),
            PatternNode::Choice(nodes) => sum(nodes, 2),
            PatternNode::Group(_, node)
            | PatternNode::Atomic(node)
            | PatternNode::Look(LookAround { node, .. }) => node.unrolled_size().saturating_add(2),
            PatternNode::Repeat(quantifier, node) => {
                let one = node.unrolled_size().saturating_add(1);
                one.saturating_mul(quantifier.copies()).saturating_add(3)
            }
            PatternNode::Conditional { test, yes, no } => {
                let test = match test {
                    GroupTest::Look(look) => look.node.unrolled_size(),
                    GroupTest::Captured { .. } | GroupTest::Never => 0,
                };
                let parts = [test, yes.unrolled_size(), no.unrolled_size()];
                parts.into_iter().fold(3, usize::saturating_add)
            }
        }
    }
}
