//! Runs a program on a name, by backtracking.
//!
//! After some backtracking, the search notes at which positions it has tried each split, and tries none
//! twice. So `(a+)+$` is no slower than `a+$`. Most searches end before they need that table.

use crate::budget::{OutOfSteps, StepBudget};
use crate::compile::{GROUP_SLOTS, PatternInstruction, PatternProgram, Subprogram, SubprogramKind};
use crate::set::{WORD, is_within};
use crate::tree::{PatternAnchor, Quantifier};

/// The entries of the stack: 1.5 MB.
const STACK_MAX: usize = 1 << 16;
/// The words of the table: 0.5 MB. A search that needs more runs without one.
const TABLE_WORDS_MAX: usize = 1 << 16;
/// The nesting of look-arounds, atomic groups and calls.
const DEPTH_MAX: usize = 256;
const BACKTRACKS_WITHOUT_TABLE: usize = 128;
const UNSET: usize = usize::MAX;

pub(crate) fn is_found(
    program: &PatternProgram,
    text: &str,
    budget: &mut StepBudget,
) -> Result<bool, OutOfSteps> {
    budget.spend(program.slot_count)?;
    let mut search = PatternSearch {
        program,
        text,
        budget,
        slots: vec![UNSET; program.slot_count],
        stack: Vec::new(),
        tried: Vec::new(),
        backtracks: 0,
        depth: 0,
    };
    let last = if program.is_anchored() { 0 } else { text.len() };
    search.budget.spend(last / 4)?;
    for start in 0..=last {
        let can_begin = match program.instructions[0] {
            PatternInstruction::Byte(first) => text.as_bytes().get(start) == Some(&first),
            _ => program.unit.is_boundary(text, start),
        };
        if can_begin && search.run(0, start, SearchGoal::End)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

struct PatternSearch<'s> {
    program: &'s PatternProgram,
    text: &'s str,
    budget: &'s mut StepBudget,
    slots: Vec<usize>,
    stack: Vec<Backtrack>,
    /// A bit for each row and position; empty until it is needed.
    tried: Vec<u64>,
    backtracks: usize,
    depth: usize,
}

#[derive(Clone, Copy)]
enum Backtrack {
    Retry { next: usize, at: usize },
    Restore { slot: usize, value: usize },
}

/// Where a run succeeds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SearchGoal {
    End,
    EndAt(usize),
    Close(u32),
}

/// The next instruction and the position in the text; `None` after a failure.
type Continuation = Option<(usize, usize)>;

impl PatternSearch<'_> {
    /// Returns the position at which the goal is reached. A failed run leaves stack and slots as they were.
    fn run(
        &mut self,
        mut next: usize,
        mut at: usize,
        goal: SearchGoal,
    ) -> Result<Option<usize>, OutOfSteps> {
        let (base, program) = (self.stack.len(), self.program);
        loop {
            self.budget.spend(1)?;
            let continuation = match &program.instructions[next] {
                PatternInstruction::End if goal == SearchGoal::End => return Ok(Some(at)),
                PatternInstruction::End if goal == SearchGoal::EndAt(at) => return Ok(Some(at)),
                PatternInstruction::Close { group } if goal == SearchGoal::Close(*group) => {
                    return Ok(Some(at));
                }
                instruction => self.execute(instruction, next + 1, at)?,
            };
            (next, at) = match continuation {
                Some(continuation) => continuation,
                None => match self.backtrack(base)? {
                    Some(continuation) => continuation,
                    None => return Ok(None),
                },
            };
        }
    }

    #[inline]
    fn execute(
        &mut self,
        instruction: &PatternInstruction,
        next: usize,
        at: usize,
    ) -> Result<Continuation, OutOfSteps> {
        let after = |end: Option<usize>| end.map(|end| (next, end));
        let jump_if = |is_taken: bool, target: u32| match is_taken {
            true => Some((target as usize, at)),
            false => Some((next, at)),
        };
        Ok(match *instruction {
            PatternInstruction::Byte(byte) => {
                (self.text.as_bytes().get(at) == Some(&byte)).then_some((next, at + 1))
            }
            PatternInstruction::Set(set) => after(self.member(set, at)?),
            PatternInstruction::Anchor(anchor) => self.holds(anchor, at).then_some((next, at)),
            PatternInstruction::Split { first, second, row } => {
                if row.is_some_and(|row| self.note_try(row, at)) {
                    return Ok(None);
                }
                self.fork(first as usize, second as usize, at)?
            }
            PatternInstruction::Jump(target) => Some((target as usize, at)),
            PatternInstruction::Mark { slot } => {
                self.store(slot as usize, at)?;
                Some((next, at))
            }
            PatternInstruction::ExitIfEmpty { slot, exit } => {
                jump_if(self.slots[slot as usize] == at, exit)
            }
            PatternInstruction::ResetCount { slot } => {
                self.store(slot as usize, 0)?;
                Some((next, at))
            }
            PatternInstruction::Count {
                slot,
                quantifier,
                exit,
            } => self.count(slot as usize, quantifier, (next, exit as usize), at)?,
            PatternInstruction::Close { group } => {
                let slot = group as usize * GROUP_SLOTS;
                self.store(slot, self.slots[slot + 2])?;
                self.store(slot + 1, at)?;
                Some((next, at))
            }
            PatternInstruction::Backreference {
                group,
                ignores_case,
            } => {
                let is_same = match ignores_case {
                    true => <[u8]>::eq_ignore_ascii_case,
                    false => <[u8]>::eq,
                };
                after(self.repeated(group, is_same, at)?)
            }
            PatternInstruction::Call { group } => after(self.call(group, at)?),
            PatternInstruction::IfCaptured { group, otherwise } => {
                jump_if(self.slots[group as usize * GROUP_SLOTS] == UNSET, otherwise)
            }
            PatternInstruction::Enter(ref subprogram) => self.enter(subprogram, next, at)?,
            PatternInstruction::End | PatternInstruction::Fail => None,
        })
    }

    fn member(&mut self, set: u32, at: usize) -> Result<Option<usize>, OutOfSteps> {
        let (set, unit) = (&self.program.sets[set as usize], self.program.unit);
        self.budget.spend(set.extra_steps())?;
        let found = unit.read(self.text, at);
        let found = found.filter(|(code, _)| set.contains(*code, unit));
        Ok(found.map(|(_, length)| at + length))
    }

    fn holds(&self, anchor: PatternAnchor, at: usize) -> bool {
        let (before, after) = self.text.as_bytes().split_at(at);
        let is_word = |byte: Option<&u8>| byte.is_some_and(|byte| is_within(WORD, (*byte).into()));
        match anchor {
            PatternAnchor::Start => at == 0,
            PatternAnchor::LineStart => at == 0 || (before.ends_with(b"\n") && !after.is_empty()),
            PatternAnchor::End => after.is_empty(),
            PatternAnchor::LastLineEnd => matches!(after, [] | [b'\n']),
            PatternAnchor::LineEnd => matches!(after, [] | [b'\n', ..]),
            PatternAnchor::WordBoundary => is_word(before.last()) != is_word(after.first()),
            PatternAnchor::NoWordBoundary => is_word(before.last()) == is_word(after.first()),
        }
    }

    fn count(
        &mut self,
        slot: usize,
        quantifier: Quantifier,
        (round, exit): (usize, usize),
        at: usize,
    ) -> Result<Continuation, OutOfSteps> {
        let rounds = self.slots[slot];
        let is_required = rounds < quantifier.min as usize;
        let is_over = match quantifier.max {
            Some(max) => rounds == max as usize,
            None => !is_required && rounds > 0 && self.slots[slot + 1] == at,
        };
        if is_over {
            return Ok(Some((exit, at)));
        }
        self.store(slot, rounds + 1)?;
        self.store(slot + 1, at)?;
        match (is_required, quantifier.is_greedy) {
            (true, _) => Ok(Some((round, at))),
            (false, true) => self.fork(round, exit, at),
            (false, false) => self.fork(exit, round, at),
        }
    }

    /// Matches the text of a group again.
    fn repeated(
        &mut self,
        group: u32,
        is_same: fn(&[u8], &[u8]) -> bool,
        at: usize,
    ) -> Result<Option<usize>, OutOfSteps> {
        let (slot, bytes) = (group as usize * GROUP_SLOTS, self.text.as_bytes());
        let Some(captured) = bytes.get(self.slots[slot]..self.slots[slot + 1]) else {
            return Ok(None);
        };
        self.budget.spend(captured.len())?;
        let end = at + captured.len();
        let found = bytes.get(at..end).filter(|found| is_same(found, captured));
        Ok(found.map(|_| end))
    }

    /// What a call captures is forgotten after it.
    fn call(&mut self, group: u32, at: usize) -> Result<Option<usize>, OutOfSteps> {
        let base = self.stack.len();
        let goal = match group {
            0 => SearchGoal::End,
            group => SearchGoal::Close(group),
        };
        let end = self.run_nested(self.program.groups[group as usize], at, goal)?;
        self.unwind(base);
        Ok(end)
    }

    fn enter(
        &mut self,
        subprogram: &Subprogram,
        first: usize,
        at: usize,
    ) -> Result<Continuation, OutOfSteps> {
        let base = self.stack.len();
        let end = match subprogram.kind {
            SubprogramKind::Atomic => self.run_nested(first, at, SearchGoal::End)?,
            SubprogramKind::Ahead => self.run_nested(first, at, SearchGoal::End)?.map(|_| at),
            SubprogramKind::Behind {
                bytes_min,
                bytes_max,
            } => self.run_behind(first, (bytes_min, bytes_max), at)?,
        };
        if end.is_some() {
            self.forget_tries(subprogram)?;
            match subprogram.is_negated {
                true => self.unwind(base),
                false => self.drop_retries(base)?,
            }
        }
        Ok(match end.is_some() != subprogram.is_negated {
            true => Some((subprogram.next as usize, end.unwrap_or(at))),
            false => subprogram.otherwise.map(|next| (next as usize, at)),
        })
    }

    fn run_behind(
        &mut self,
        first: usize,
        (bytes_min, bytes_max): (usize, usize),
        at: usize,
    ) -> Result<Option<usize>, OutOfSteps> {
        for start in (bytes_min..=bytes_max.min(at)).map(|length| at - length) {
            if self.program.unit.is_boundary(self.text, start)
                && let Some(end) = self.run_nested(first, start, SearchGoal::EndAt(at))?
            {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn run_nested(
        &mut self,
        first: usize,
        at: usize,
        goal: SearchGoal,
    ) -> Result<Option<usize>, OutOfSteps> {
        if self.depth == DEPTH_MAX {
            return Err(OutOfSteps);
        }
        self.depth += 1;
        let end = self.run(first, at, goal);
        self.depth -= 1;
        end
    }
}

/// The stack and the table.
impl PatternSearch<'_> {
    fn push(&mut self, entry: Backtrack) -> Result<(), OutOfSteps> {
        if self.stack.len() == STACK_MAX {
            return Err(OutOfSteps);
        }
        self.stack.push(entry);
        Ok(())
    }

    fn fork(&mut self, first: usize, next: usize, at: usize) -> Result<Continuation, OutOfSteps> {
        self.push(Backtrack::Retry { next, at })?;
        Ok(Some((first, at)))
    }

    fn store(&mut self, slot: usize, value: usize) -> Result<(), OutOfSteps> {
        let value = std::mem::replace(&mut self.slots[slot], value);
        self.push(Backtrack::Restore { slot, value })
    }

    /// Returns to the latest choice above `base`.
    fn pop_retry(&mut self, base: usize) -> Continuation {
        while self.stack.len() > base {
            match self.stack.pop()? {
                Backtrack::Retry { next, at } => return Some((next, at)),
                Backtrack::Restore { slot, value } => self.slots[slot] = value,
            }
        }
        None
    }

    fn backtrack(&mut self, base: usize) -> Result<Continuation, OutOfSteps> {
        self.backtracks += 1;
        if self.backtracks == BACKTRACKS_WITHOUT_TABLE {
            let words = self.row_words() * self.program.row_count as usize;
            if words <= TABLE_WORDS_MAX {
                self.budget.spend(words / 8)?;
                self.tried = vec![0; words];
            }
        }
        Ok(self.pop_retry(base))
    }

    fn unwind(&mut self, base: usize) {
        while self.pop_retry(base).is_some() {}
    }

    /// Drops the choices above `base`, and keeps what restores the slots.
    fn drop_retries(&mut self, base: usize) -> Result<(), OutOfSteps> {
        self.budget.spend(self.stack.len() - base)?;
        let is_retry = |entry: &mut Backtrack| matches!(entry, Backtrack::Retry { .. });
        self.stack.extract_if(base.., is_retry).for_each(drop);
        Ok(())
    }

    fn row_words(&self) -> usize {
        self.text.len() / 64 + 1
    }

    /// Returns whether the split was tried at this position before.
    fn note_try(&mut self, row: u32, at: usize) -> bool {
        let place = row as usize * self.row_words() + at / 64;
        self.tried.get_mut(place).is_some_and(|word| {
            let bit = 1 << (at % 64);
            std::mem::replace(word, *word | bit) & bit != 0
        })
    }

    /// A note stands for a failure, which is wrong for a subprogram that has succeeded.
    fn forget_tries(&mut self, subprogram: &Subprogram) -> Result<(), OutOfSteps> {
        let (words, rows) = (self.row_words(), &subprogram.rows);
        let range = rows.start as usize * words..rows.end as usize * words;
        if let Some(notes) = self.tried.get_mut(range) {
            self.budget.spend(notes.len() / 8)?;
            notes.fill(0);
        }
        Ok(())
    }
}
