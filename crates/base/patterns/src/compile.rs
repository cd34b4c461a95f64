//! Compiles a syntax tree into a program for the search.

use std::ops::Range;

use crate::set::UnitSet;
use crate::tree::{
    GroupTest, LookAround, PatternAnchor, PatternNode, PatternTree, PatternUnit, Quantifier,
};

/// How many instructions the copies of repeated operands may add. Further repetitions get a counter.
pub(crate) const UNROLLED_MAX: usize = 2048;
/// A group has these slots: its start and its end, and its start while it is open.
pub(crate) const GROUP_SLOTS: usize = 3;

#[derive(Clone, Debug)]
pub(crate) struct PatternProgram {
    pub instructions: Box<[PatternInstruction]>,
    pub sets: Box<[UnitSet]>,
    /// The first instruction of each group; empty if the pattern refers to none.
    pub groups: Box<[usize]>,
    /// Slots hold positions and counters. Those of the groups come first.
    pub slot_count: usize,
    pub row_count: u32,
    pub unit: PatternUnit,
}

/// Unless it says otherwise, an instruction continues with the next one or fails.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum PatternInstruction {
    Byte(u8),
    Set(u32),
    Anchor(PatternAnchor),
    /// Continues at `first`, and at `second` if that fails. If the outcome depends on the position alone,
    /// the search may note its visits in this row of a table.
    Split {
        first: u32,
        second: u32,
        row: Option<u32>,
    },
    Jump(u32),
    /// Stores the position.
    Mark {
        slot: u32,
    },
    /// Leaves a loop whose last round has matched nothing.
    ExitIfEmpty {
        slot: u32,
        exit: u32,
    },
    ResetCount {
        slot: u32,
    },
    /// Begins another round or exits. The slot after the counter has the start of the last round.
    Count {
        slot: u32,
        quantifier: Quantifier,
        exit: u32,
    },
    Close {
        group: u32,
    },
    Backreference {
        group: u32,
        ignores_case: bool,
    },
    Call {
        group: u32,
    },
    IfCaptured {
        group: u32,
        otherwise: u32,
    },
    /// Runs the instructions that follow up to their `End`, and does not backtrack into them later.
    Enter(Box<Subprogram>),
    End,
    Fail,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Subprogram {
    pub kind: SubprogramKind,
    pub is_negated: bool,
    /// The rows of its splits.
    pub rows: Range<u32>,
    pub next: u32,
    /// Where to continue instead of failing.
    pub otherwise: Option<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum SubprogramKind {
    Atomic,
    Ahead,
    Behind { bytes_min: usize, bytes_max: usize },
}

impl PatternProgram {
    pub fn is_anchored(&self) -> bool {
        self.instructions[0] == PatternInstruction::Anchor(PatternAnchor::Start)
    }

    /// The bytes with which every match begins.
    pub fn first_bytes(&self) -> Vec<u8> {
        let after_anchor = self.instructions[usize::from(self.is_anchored())..].iter();
        let bytes = after_anchor.map_while(|instruction| match instruction {
            PatternInstruction::Byte(byte) => Some(*byte),
            _ => None,
        });
        bytes.collect()
    }
}

pub(crate) fn compile(mut tree: PatternTree) -> PatternProgram {
    let has_references = !tree.references.is_empty();
    if !has_references && let PatternNode::Sequence(nodes) = &mut tree.root {
        // An optional end, such as `.*`, does not decide whether a name matches.
        while let Some(PatternNode::Repeat(Quantifier { min: 0, .. }, _)) = nodes.last() {
            nodes.pop();
        }
    }
    let group_count = match has_references {
        true => tree.group_count + 1,
        false => 0,
    };
    let mut compiler = PatternCompiler {
        tree: &tree,
        out: Vec::new(),
        groups: vec![None; group_count],
        slot_count: group_count * GROUP_SLOTS,
        row_count: 0,
        unrolled: 0,
        has_state: has_references,
        is_atomic: false,
    };
    compiler.node(&tree.root);
    compiler.out.push(PatternInstruction::End);
    PatternProgram {
        instructions: compiler.out.into(),
        groups: compiler.groups.iter().map(|at| at.unwrap_or(0)).collect(),
        slot_count: compiler.slot_count,
        row_count: compiler.row_count,
        unit: tree.unit,
        sets: tree.sets.into(),
    }
}

struct PatternCompiler<'t> {
    tree: &'t PatternTree,
    out: Vec<PatternInstruction>,
    groups: Vec<Option<usize>>,
    slot_count: usize,
    row_count: u32,
    unrolled: usize,
    /// The outcome of the instructions that are being compiled depends on more than the position.
    has_state: bool,
    /// They belong to an atomic group, where the order of the matches counts.
    is_atomic: bool,
}

impl PatternCompiler<'_> {
    fn node(&mut self, node: &PatternNode) {
        let group = |reference: &usize| self.tree.references[*reference] as u32;
        let instruction = match node {
            PatternNode::Byte(byte) => PatternInstruction::Byte(*byte),
            PatternNode::Set(set) => PatternInstruction::Set(*set as u32),
            PatternNode::Anchor(anchor) => PatternInstruction::Anchor(*anchor),
            PatternNode::Fail => PatternInstruction::Fail,
            PatternNode::Call { reference } => PatternInstruction::Call {
                group: group(reference),
            },
            PatternNode::Backreference {
                reference,
                ignores_case,
            } => PatternInstruction::Backreference {
                group: group(reference),
                ignores_case: *ignores_case,
            },
            PatternNode::Sequence(nodes) => return nodes.iter().for_each(|node| self.node(node)),
            PatternNode::Choice(nodes) => return self.choice(nodes),
            PatternNode::Group(number, node) => return self.group(*number, node),
            PatternNode::Repeat(quantifier, node) => return self.repeat(*quantifier, node),
            PatternNode::Conditional { test, yes, no } => return self.conditional(test, yes, no),
            PatternNode::Atomic(node) => {
                let at = self.reserve();
                let atomic = self.subprogram(SubprogramKind::Atomic, node);
                return self.put(at, PatternInstruction::Enter(atomic));
            }
            PatternNode::Look(look) => {
                let at = self.reserve();
                let look = self.look(look);
                return self.put(at, PatternInstruction::Enter(look));
            }
        };
        self.out.push(instruction);
    }

    fn here(&self) -> u32 {
        self.out.len() as u32
    }

    /// Makes room for an instruction whose targets are not known yet.
    fn reserve(&mut self) -> u32 {
        self.out.push(PatternInstruction::Fail);
        self.here() - 1
    }

    fn put(&mut self, at: u32, instruction: PatternInstruction) {
        self.out[at as usize] = instruction;
    }

    fn slots(&mut self, count: usize) -> u32 {
        self.slot_count += count;
        (self.slot_count - count) as u32
    }

    fn put_split(&mut self, at: u32, first: u32, second: u32) {
        let row = (!self.has_state).then_some(self.row_count);
        self.row_count += u32::from(row.is_some());
        self.put(at, PatternInstruction::Split { first, second, row });
    }

    /// Chooses between another round and what follows the repetition, which ends here.
    fn put_round(&mut self, at: u32, round: u32, quantifier: Quantifier) {
        match quantifier.is_greedy {
            true => self.put_split(at, round, self.here()),
            false => self.put_split(at, self.here(), round),
        }
    }

    fn node_with_state(&mut self, node: &PatternNode) {
        let before = std::mem::replace(&mut self.has_state, true);
        self.node(node);
        self.has_state = before;
    }

    fn choice(&mut self, nodes: &[PatternNode]) {
        let (last, others) = nodes.split_last().expect("a choice has an alternative");
        let mut jumps = Vec::new();
        for node in others {
            let split = self.reserve();
            self.node(node);
            jumps.push(self.reserve());
            self.put_split(split, split + 1, self.here());
        }
        self.node(last);
        for jump in jumps {
            self.put(jump, PatternInstruction::Jump(self.here()));
        }
    }

    fn group(&mut self, number: usize, node: &PatternNode) {
        let Some(start) = self.groups.get_mut(number) else {
            return self.node(node);
        };
        start.get_or_insert(self.out.len());
        let (slot, group) = ((number * GROUP_SLOTS + 2) as u32, number as u32);
        self.out.push(PatternInstruction::Mark { slot });
        self.node(node);
        self.out.push(PatternInstruction::Close { group });
    }

    fn repeat(&mut self, quantifier: Quantifier, node: &PatternNode) {
        let size = node.unrolled_size().saturating_add(1);
        let added = size.saturating_mul(quantifier.copies() - 1);
        // A group that is repeated 0 times can still be called, so it needs its instructions.
        if added > UNROLLED_MAX - self.unrolled || quantifier.max == Some(0) {
            return self.counted(quantifier, node);
        }
        self.unrolled += added;
        let Some(max) = quantifier.max else {
            (1..quantifier.min).for_each(|_| self.node(node));
            return self.endless(quantifier, node);
        };
        (0..quantifier.min).for_each(|_| self.node(node));
        let mut splits = Vec::new();
        for _ in quantifier.min..max {
            splits.push(self.reserve());
            self.node(node);
        }
        for split in splits {
            self.put_round(split, split + 1, quantifier);
        }
    }

    /// `*` if the minimum is 0, else `+`.
    fn endless(&mut self, quantifier: Quantifier, node: &PatternNode) {
        let entry = (quantifier.min == 0).then(|| self.reserve());
        let round = self.here();
        if node.lengths(self.tree.unit).0 > 0 {
            self.node(node);
        } else {
            let slot = self.slots(1);
            self.out.push(PatternInstruction::Mark { slot });
            match self.is_atomic {
                true => self.node_with_state(node),
                false => self.node(node),
            }
            let exit = self.here() + 2;
            self.out
                .push(PatternInstruction::ExitIfEmpty { slot, exit });
        }
        let again = self.reserve();
        for split in entry.into_iter().chain([again]) {
            self.put_round(split, round, quantifier);
        }
    }

    fn counted(&mut self, quantifier: Quantifier, node: &PatternNode) {
        let slot = self.slots(2);
        self.out.push(PatternInstruction::ResetCount { slot });
        let at = self.reserve();
        self.node_with_state(node);
        self.out.push(PatternInstruction::Jump(at));
        let count = PatternInstruction::Count {
            slot,
            quantifier,
            exit: self.here(),
        };
        self.put(at, count);
    }

    fn subprogram(&mut self, kind: SubprogramKind, node: &PatternNode) -> Box<Subprogram> {
        let first_row = self.row_count;
        let was_atomic = std::mem::replace(&mut self.is_atomic, kind == SubprogramKind::Atomic);
        match kind {
            SubprogramKind::Atomic | SubprogramKind::Ahead => self.node(node),
            // A look-behind must end where it was entered.
            SubprogramKind::Behind { .. } => self.node_with_state(node),
        }
        self.is_atomic = was_atomic;
        self.out.push(PatternInstruction::End);
        Box::new(Subprogram {
            kind,
            is_negated: false,
            rows: first_row..self.row_count,
            next: self.here(),
            otherwise: None,
        })
    }

    fn look(&mut self, look: &LookAround) -> Box<Subprogram> {
        let (bytes_min, bytes_max) = look.node.lengths(self.tree.unit);
        let kind = match look.is_behind {
            true => SubprogramKind::Behind {
                bytes_min,
                bytes_max,
            },
            false => SubprogramKind::Ahead,
        };
        let mut subprogram = self.subprogram(kind, &look.node);
        subprogram.is_negated = look.is_negated;
        subprogram
    }

    fn conditional(&mut self, test: &GroupTest, yes: &PatternNode, no: &PatternNode) {
        let at = self.reserve();
        let instruction = match test {
            GroupTest::Never => PatternInstruction::Jump(self.branches(yes, no)),
            GroupTest::Captured { reference } => PatternInstruction::IfCaptured {
                group: self.tree.references[*reference] as u32,
                otherwise: self.branches(yes, no),
            },
            GroupTest::Look(look) => {
                let mut look = self.look(look);
                look.otherwise = Some(self.branches(yes, no));
                PatternInstruction::Enter(look)
            }
        };
        self.put(at, instruction);
    }

    /// Returns the start of the second branch.
    fn branches(&mut self, yes: &PatternNode, no: &PatternNode) -> u32 {
        self.node(yes);
        let jump = self.reserve();
        self.node(no);
        self.put(jump, PatternInstruction::Jump(self.here()));
        jump + 1
    }
}
