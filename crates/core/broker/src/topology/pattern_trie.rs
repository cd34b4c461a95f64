//! A persistent trie of all pattern bindings of an address.
//!
//! Matching visits only nodes that the key can reach. Below a `#`, every suffix of the key is
//! tried. A `#` below another `#` is entered only once: longer suffixes are tried first, and they
//! match everything that a shorter one would. So a key of w words visits each node at most w + 1
//! times, whatever the patterns are.
//!
//! If that takes more than [`WALK_STEPS_MAX`] steps, a second walk visits each node only once, with the set
//! of all words that can follow it. So a key costs at most one pass over the bindings per 64 words.

use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use super::bindings::{Binding, BindingSet};
use super::pattern::{PatternPart, first_word, parts, words};
use super::visited_set::VisitedSet;
use super::word_positions::{KeyWords, WordPositions};
use crate::id::BindingId;

const WALK_STEPS_MAX: u64 = 4096;

#[derive(Clone, Default)]
pub(super) struct PatternTrie {
    root: TrieNode,
}

/// The node after some parts of a pattern.
#[derive(Clone)]
struct TrieNode {
    children: RedBlackTreeMapSync<Arc<str>, TrieNode>,
    one: Option<Arc<TrieNode>>,
    /// Such a child has no `many` child itself, because consecutive `#` are merged.
    many: Option<Arc<TrieNode>>,
    /// Bindings whose pattern ends here.
    bindings: BindingSet,
}

impl Default for TrieNode {
    fn default() -> TrieNode {
        TrieNode {
            children: RedBlackTreeMapSync::new_sync(),
            one: None,
            many: None,
            bindings: BindingSet::Empty,
        }
    }
}

impl PatternTrie {
    pub(super) fn insert(&mut self, binding: Arc<Binding>) {
        let pattern = Arc::clone(&binding.spec.key);
        let node = parts(&pattern).fold(&mut self.root, TrieNode::child_mut);
        node.bindings.insert(binding);
    }

    pub(super) fn remove(&mut self, pattern: &str, id: BindingId) {
        self.root.remove(&mut parts(pattern), id);
    }

    /// Visits the bindings with a matching pattern: each once, or twice if the second walk is needed.
    /// Returns the number of nodes examined.
    pub(super) fn visit(
        &self,
        key: &str,
        entered: &mut VisitedSet<usize>,
        found: &mut dyn FnMut(&BindingSet),
    ) -> u64 {
        entered.clear();
        let mut walk = TrieWalk {
            entered,
            found,
            steps: 0,
        };
        walk.visit_node(&self.root, words(key), WildcardPath::NoMany);
        if walk.steps > WALK_STEPS_MAX {
            walk.visit_all_positions(&self.root, key);
        }
        walk.steps
    }
}

impl TrieNode {
    fn is_empty(&self) -> bool {
        self.bindings.is_empty()
            && self.children.is_empty()
            && self.one.is_none()
            && self.many.is_none()
    }

    fn child_mut<'a>(&'a mut self, part: PatternPart<'_>) -> &'a mut TrieNode {
        match part {
            PatternPart::One => Arc::make_mut(self.one.get_or_insert_default()),
            PatternPart::Many => Arc::make_mut(self.many.get_or_insert_default()),
            PatternPart::Word(word) => {
                if !self.children.contains_key(word) {
                    self.children
                        .insert_mut(Arc::from(word), TrieNode::default());
                }
                self.children.get_mut(word).expect("inserted above")
            }
        }
    }

    /// Removes a binding, and all nodes that become empty.
    fn remove<'p>(&mut self, rest: &mut dyn Iterator<Item = PatternPart<'p>>, id: BindingId) {
        match rest.next() {
            None => self.bindings.remove(id),
            Some(PatternPart::One) => remove_below(&mut self.one, rest, id),
            Some(PatternPart::Many) => remove_below(&mut self.many, rest, id),
            Some(PatternPart::Word(word)) => {
                if let Some(child) = self.children.get_mut(word) {
                    child.remove(rest, id);
                    if child.is_empty() {
                        self.children.remove_mut(word);
                    }
                }
            }
        }
    }
}

fn remove_below<'p>(
    slot: &mut Option<Arc<TrieNode>>,
    rest: &mut dyn Iterator<Item = PatternPart<'p>>,
    id: BindingId,
) {
    if let Some(child) = slot {
        let child = Arc::make_mut(child);
        child.remove(rest, id);
        if child.is_empty() {
            *slot = None;
        }
    }
}

/// Whether there is a `#` on the path to a node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WildcardPath {
    NoMany,
    Many,
}

struct TrieWalk<'a> {
    /// The visited nodes that are below two `#`, by address. The trie does not move in memory while
    /// it is searched.
    entered: &'a mut VisitedSet<usize>,
    found: &'a mut dyn FnMut(&BindingSet),
    steps: u64,
}

impl TrieWalk<'_> {
    fn visit_node(&mut self, node: &TrieNode, rest: Option<&str>, above: WildcardPath) {
        self.steps += 1;
        if let Some(many) = &node.many {
            self.visit_multi_wildcard(many, rest, above);
        }
        match rest {
            None => (self.found)(&node.bindings),
            Some(text) => self.visit_children(node, text, above),
        }
    }

    fn visit_multi_wildcard(
        &mut self,
        node: &TrieNode,
        mut rest: Option<&str>,
        above: WildcardPath,
    ) {
        self.steps += 1;
        if above == WildcardPath::Many && !self.entered.insert(std::ptr::from_ref(node).addr()) {
            return;
        }
        (self.found)(&node.bindings);
        if node.children.is_empty() && node.one.is_none() {
            return;
        }
        while let Some(text) = rest
            && self.steps <= WALK_STEPS_MAX
        {
            self.visit_children(node, text, WildcardPath::Many);
            rest = first_word(text).1;
        }
    }

    fn visit_children(&mut self, node: &TrieNode, text: &str, above: WildcardPath) {
        let (word, rest) = first_word(text);
        if let Some(child) = node.children.get(word) {
            self.visit_node(child, rest, above);
        }
        if let Some(one) = &node.one {
            self.visit_node(one, rest, above);
        }
    }
}

/// The second walk.
impl TrieWalk<'_> {
    #[cold]
    fn visit_all_positions(&mut self, root: &TrieNode, key: &str) {
        let words = KeyWords::new(key);
        self.visit_positions(root, Some(words.start()), &words);
    }

    fn visit_positions(&mut self, node: &TrieNode, at: Option<WordPositions>, key: &KeyWords<'_>) {
        self.steps += 1;
        let Some(at) = at else { return };
        if key.has_end(&at) {
            (self.found)(&node.bindings);
        }
        if let Some(many) = &node.many {
            self.visit_positions(many, Some(key.after_many(&at)), key);
        }
        if let Some(one) = &node.one {
            self.visit_positions(one, key.after_one(&at), key);
        }
        let mut visit = |word: &str, child: &TrieNode| {
            self.visit_positions(child, key.after_word(&at, word), key);
        };
        if node.children.size() <= key.distinct().len() {
            node.children
                .iter()
                .for_each(|(word, child)| visit(word, child));
        } else {
            let found = key
                .distinct()
                .filter_map(|word| Some((word, node.children.get(word)?)));
            found.for_each(|(word, child)| visit(word, child));
        }
    }
}
