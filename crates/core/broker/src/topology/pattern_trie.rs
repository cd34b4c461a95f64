//! A persistent trie of all pattern bindings of an address.
//!
//! Paths are compressed: words and `*` that follow each other without a branch are one text in one node. So a pattern
//! takes about its own size, however deep it is.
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
use super::pattern::{Pattern, PatternPart, first_word, parts, words};
use super::visited_set::VisitedSet;
use super::word_positions::{KeyWords, WordPositions};
use crate::id::BindingId;

const WALK_STEPS_MAX: u64 = 4096;
/// A compressed path is compared with so many bytes of a key in one step.
const COMPARED_BYTES_PER_STEP: usize = 16;
/// A node, with its entry in its parent.
const NODE_BYTES: usize = 200;

#[derive(Clone, Default)]
pub(super) struct PatternTrie {
    root: TrieNode,
}

/// The node after some parts of a pattern.
#[derive(Clone)]
struct TrieNode {
    /// The words and `*` behind the part that leads here. The root and the node of a `#` have none.
    path: Option<Arc<str>>,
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
            path: None,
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
        let parts = Vec::from_iter(parts(&pattern));
        let (mut node, mut rest) = (&mut self.root, &parts[..]);
        while let Some((part, after)) = rest.split_first() {
            node = node.child_mut(*part);
            let taken = if *part == PatternPart::Many {
                0
            } else {
                node.fit_path(after)
            };
            rest = &after[taken..];
        }
        node.bindings.insert(binding);
    }

    pub(super) fn remove(&mut self, pattern: &str, id: BindingId) {
        self.root.remove(&Vec::from_iter(parts(pattern)), id);
    }

    /// What a pattern adds to a trie that has nothing like it.
    pub(super) fn memory_bytes(pattern: &str) -> usize {
        let wildcards = parts(pattern)
            .filter(|part| *part == PatternPart::Many)
            .count();
        pattern.len() + NODE_BYTES * (2 * wildcards).max(1)
    }

    /// Visits the bindings with a matching pattern: each once, or twice if the second walk is needed.
    /// Returns the number of steps.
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
            is_cut: false,
        };
        walk.visit_node(&self.root, words(key), WildcardPath::NoMany);
        if walk.is_cut {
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

    fn path_words(&self) -> impl Iterator<Item = &str> {
        self.path
            .iter()
            .flat_map(|path| path.split(Pattern::SEPARATOR))
    }

    /// Makes the path a beginning of `parts`, and returns its length. A node that differs from them is split.
    fn fit_path(&mut self, parts: &[PatternPart<'_>]) -> usize {
        let wanted = parts.iter().take_while(|part| **part != PatternPart::Many);
        let wanted = Vec::from_iter(wanted.map(|part| part.text()));
        if self.is_empty() {
            self.path = path_of(&wanted);
            return wanted.len();
        }
        let Some(path) = self.path.clone() else {
            return 0;
        };
        let own = Vec::from_iter(path.split(Pattern::SEPARATOR));
        let common = own
            .iter()
            .zip(&wanted)
            .take_while(|(own, wanted)| own == wanted)
            .count();
        if let Some((branch, below)) = own[common..].split_first() {
            let lower = TrieNode {
                path: path_of(below),
                ..std::mem::take(self)
            };
            self.path = path_of(&own[..common]);
            *self.child_mut(PatternPart::of(branch)) = lower;
        }
        common
    }

    /// Removes a binding, and all nodes that become needless. `parts` begins with the path.
    fn remove(&mut self, parts: &[PatternPart<'_>], id: BindingId) {
        let below = parts.get(self.path_words().count()..).unwrap_or_default();
        let Some((part, rest)) = below.split_first() else {
            return self.bindings.remove(id);
        };
        let child = self.child_mut(*part);
        child.remove(rest, id);
        match (part, child.is_empty()) {
            (PatternPart::One, true) => self.one = None,
            (PatternPart::Many, true) => self.many = None,
            (PatternPart::Word(word), true) => _ = self.children.remove_mut(*word),
            (PatternPart::One | PatternPart::Word(_), false) => child.join_only_child(),
            (PatternPart::Many, false) => {}
        }
    }

    fn join_only_child(&mut self) {
        if !self.bindings.is_empty() || self.many.is_some() || self.children.size() > 1 {
            return;
        }
        let (word, child) = match (self.children.first(), &self.one) {
            (Some((word, child)), None) => (&**word, child),
            (None, Some(child)) => (Pattern::ONE, &**child),
            (Some(_), Some(_)) | (None, None) => return,
        };
        let path = path_of(&Vec::from_iter(
            self.path_words().chain([word]).chain(child.path_words()),
        ));
        *self = TrieNode {
            path,
            ..child.clone()
        };
    }
}

fn path_of(words: &[&str]) -> Option<Arc<str>> {
    (!words.is_empty()).then(|| words.join(".").into())
}

/// Compares a path with the first words of a key. Returns whether they match, and the bytes read of the key.
fn match_path(path: &[u8], key: &[u8]) -> (bool, usize) {
    let is_separator = |byte: &u8| char::from(*byte) == Pattern::SEPARATOR;
    let (mut read, mut begins_word) = (0, true);
    for (at, byte) in path.iter().enumerate() {
        if begins_word
            && Pattern::ONE.as_bytes() == [*byte]
            && path.get(at + 1).is_none_or(is_separator)
        {
            while !key.get(read).is_none_or(is_separator) {
                read += 1;
            }
        } else if key.get(read) == Some(byte) {
            read += 1;
        } else {
            return (false, read);
        }
        begins_word = is_separator(byte);
    }
    (key.get(read).is_none_or(is_separator), read)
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
    /// The first walk has left out suffixes.
    is_cut: bool,
}

impl TrieWalk<'_> {
    fn visit_node(&mut self, node: &TrieNode, mut rest: Option<&str>, above: WildcardPath) {
        self.steps += 1;
        if let Some(path) = &node.path {
            let Some(text) = rest else { return };
            let (matches, read) = match_path(path.as_bytes(), text.as_bytes());
            self.steps += (read / COMPARED_BYTES_PER_STEP) as u64;
            if !matches {
                return;
            }
            rest = text.get(read + 1..);
        }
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
        self.is_cut |= rest.is_some();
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
        let after = |at, word| {
            self.steps += 1;
            if word == Pattern::ONE {
                key.after_one(&at)
            } else {
                key.after_word(&at, word)
            }
        };
        let Some(at) = at.and_then(|at| node.path_words().try_fold(at, after)) else {
            return;
        };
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use support::Rng;

    use super::*;
    use crate::id::{AddressId, Durability, QueueId};
    use crate::topology::{BindingSpec, BindingTarget};

    fn binding(id: u64, pattern: String) -> Arc<Binding> {
        let spec = BindingSpec::new(AddressId(1), BindingTarget::Queue(QueueId(1)), pattern);
        Arc::new(Binding {
            id: BindingId(id),
            spec,
            durability: Durability::Durable,
        })
    }

    fn nodes(node: &TrieNode) -> usize {
        let wildcards = node.one.as_deref().into_iter().chain(node.many.as_deref());
        1 + node
            .children
            .values()
            .chain(wildcards)
            .map(nodes)
            .sum::<usize>()
    }

    #[test]
    fn split_and_joined_paths_match_like_single_patterns() {
        let text = |rng: &mut Rng| {
            let words = ["a", "a", "a", "aé", "", "*", "*", "*a", "a*", "#"];
            Vec::from_iter((0..rng.index(7)).map(|_| words[rng.index(words.len())])).join(".")
        };
        let (mut rng, mut trie, mut bound) = (Rng::new(1), PatternTrie::default(), Vec::new());
        for id in 0..5000 {
            bound.push(binding(id, text(&mut rng)));
            trie.insert(Arc::clone(&bound[bound.len() - 1]));
            if bound.len() > 30 {
                let gone = bound.swap_remove(rng.index(bound.len()));
                trie.remove(&gone.spec.key, gone.id);
            }
            let (key, mut first, mut second) = (text(&mut rng), BTreeSet::new(), BTreeSet::new());
            let entered = &mut VisitedSet::default();
            trie.visit(&key, entered, &mut |set| {
                set.for_each(&mut |it| _ = first.insert(it.id))
            });
            let found = &mut |set: &BindingSet| set.for_each(&mut |it| _ = second.insert(it.id));
            TrieWalk {
                entered,
                found,
                steps: 0,
                is_cut: true,
            }
            .visit_all_positions(&trie.root, &key);
            let expected = bound
                .iter()
                .filter(|it| Pattern::new(&*it.spec.key).matches(&key));
            assert_eq!(first, expected.map(|it| it.id).collect(), "{key}");
            assert_eq!(first, second, "{key}");
        }
        let mut fresh = PatternTrie::default();
        bound.into_iter().for_each(|it| fresh.insert(it));
        assert_eq!(nodes(&trie.root), nodes(&fresh.root));
    }
}
