//! Finding messages by key: the simulated log, and the verbs of scripts. The keys of a message are
//! the words of its text.

use broker::command_batch::{Command, KeySearch};
use broker::event::{FoundMessage, LookupCandidate, Query};
use broker::id::{MessageRef, Millis, SessionId};
use broker::record::Record;

use super::script_words::ScriptWords;
use super::script_world::ScriptWorld;
use super::test_node::{START, TestNode};

impl TestNode {
    /// A search without an index: checks every message, newest first.
    pub fn candidates(&self, query: &Query) -> Vec<LookupCandidate> {
        let mut candidates = Vec::new();
        for log_entry in self.entries.iter().rev() {
            for (slot, head) in log_entry.heads.iter().enumerate().rev() {
                let message = MessageRef::new(log_entry.shard, log_entry.index, slot as u16);
                let Some(body) = self.records.log.get(&message) else {
                    continue;
                };
                if is_wanted(query, message, log_entry.time, body) {
                    let mut meta = Vec::new();
                    head.encode_meta(&mut meta);
                    candidates.push(LookupCandidate {
                        message,
                        meta: meta.into(),
                    });
                }
            }
        }
        if let Query::Key { search, .. } = query {
            candidates.truncate(search.messages_max as usize);
        }
        candidates
    }
}

fn is_wanted(query: &Query, message: MessageRef, stored: Millis, body: &[u8]) -> bool {
    match query {
        Query::Message(wanted) => *wanted == message,
        Query::Key {
            search,
            from,
            before,
        } => {
            let native = Record::decode(body).expect("written by us").native;
            let mut words = native.split(|byte| *byte == b' ');
            search.stored.contains(&stored)
                && message.index() >= *from
                && message < *before
                && words.any(|word| *word == *search.word)
        }
    }
}

impl ScriptWorld {
    /// `search topic word`, with `max=`, `since=` and `until=`.
    pub fn search(&mut self, words: &ScriptWords<'_>, session: SessionId, line: &str) {
        let [_, topic, word] = words.plain[..] else {
            panic!("search topic word")
        };
        let time = |name| words.time(name).map(|after| START.plus(after));
        let search = KeySearch {
            address: self.partition(&format!("{topic}/0")).address,
            scope: 0,
            word: word.as_bytes().into(),
            stored: time("since").unwrap_or(Millis(0))..=time("until").unwrap_or(Millis(u64::MAX)),
            messages_max: words.number("max").unwrap_or(32) as u32,
        };
        self.ask(session, line, |token| Command::Search { token, search });
    }

    /// `locate name`: finds the first message with this name.
    pub fn locate(&mut self, words: &ScriptWords<'_>, session: SessionId, line: &str) {
        let known = self.world.records.log.keys().copied();
        let mut named = known.filter(|message| self.world.message_name(*message) == words.plain[1]);
        let message = named.next().expect("a message of that name");
        self.ask(session, line, |token| Command::Locate { token, message });
    }

    pub fn render_found(&self, what: &str, found: &[FoundMessage]) -> String {
        let places = found.iter().map(|found| {
            let name = self.world.message_name(found.message);
            format!(" {}:{}:{name}", found.partition.number, found.position)
        });
        format!("{what} found{}", places.collect::<String>())
    }
}
