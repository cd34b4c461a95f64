//! What a pattern on a command line reads as the `regex` crates do, unlike PCRE. Scripts and the records of
//! running migrations contain such patterns. The parser's other differences test `is_argument`.

use crate::parse::{NESTING_MAX, Parsed, PatternParser};
use crate::set::{UnitSet, WORD};
use crate::tree::{LookAround, PatternAnchor, PatternNode, Quantifier};

impl PatternParser<'_> {
    /// Takes the start or the end of a word, after a backslash.
    pub fn word_edge(&mut self) -> Option<PatternNode> {
        let mut edges = [
            "<",
            "b{start}",
            "b{start-half}",
            ">",
            "b{end}",
            "b{end-half}",
        ]
        .into_iter();
        let edge = edges.find(|edge| self.take(edge))?;
        let no_word = PatternNode::Look(LookAround {
            is_behind: edge == "<" || edge.contains("start"),
            is_negated: true,
            node: Box::new(self.set(UnitSet::of(WORD))),
        });
        let boundary = PatternNode::Anchor(PatternAnchor::WordBoundary);
        Some(match edge.contains("half") {
            true => no_word,
            false => PatternNode::Sequence(vec![boundary, no_word]),
        })
    }

    /// Takes any number of quantifiers. Each repeats the one before it, so none is possessive.
    pub fn repeated(&mut self, mut node: PatternNode) -> Parsed<PatternNode> {
        for _ in self.nesting..=NESTING_MAX + 1 {
            self.skip_ignored()?;
            let counts = if self.is_quoting {
                None
            } else {
                self.counts()?
            };
            let Some((min, max)) = counts else { break };
            self.skip_ignored()?;
            let is_lazy = !self.is_quoting && self.take("?");
            let is_greedy = is_lazy == self.flags.is_ungreedy;
            node = PatternNode::Repeat(
                Quantifier {
                    min,
                    max,
                    is_greedy,
                },
                Box::new(node),
            );
        }
        Ok(node)
    }

    /// Takes a number of a quantifier. An argument may have spaces around it.
    pub fn count(&mut self) -> Option<u32> {
        let is_argument = self.limits.is_argument;
        let is_space = |byte: u8| is_argument && byte.is_ascii_whitespace();
        self.take_while(is_space);
        let number = self.number(10, usize::MAX);
        self.take_while(is_space);
        number
    }

    /// Skips the marks of quotes in a class. In an argument, `(?x)` also applies there.
    pub fn skip_in_class(&mut self) {
        self.skip_quote_marks();
        while self.limits.is_argument && !self.is_quoting && self.skip_spaces() {
            self.skip_quote_marks();
        }
    }
}
