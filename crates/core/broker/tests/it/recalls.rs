//! The verb of scripts that recalls a delayed message.

use broker::command_batch::Command;
use broker::id::SessionId;
use broker::shard_state::RecallMark;

use super::script_words::ScriptWords;
use super::script_world::ScriptWorld;
use super::test_node::START;

impl ScriptWorld {
    /// `recall ADDRESS ID due=TIME`, with a time after the start.
    pub fn recall(&mut self, words: &ScriptWords<'_>, session: SessionId, line: &str) {
        let due = START.plus(words.time("due").expect("due="));
        let mark = RecallMark::of(due, self.world.namespace, words.plain[1], words.plain[2]);
        self.ask(session, line, |token| Command::Recall {
            token,
            mark,
            user: words.value("user").unwrap_or("ann").into(),
        });
    }
}
