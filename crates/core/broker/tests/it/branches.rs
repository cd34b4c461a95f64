//! Verbs for prepared branches.

use broker::command_batch::{BranchCommand, BranchDecider, BranchPreparation};
use broker::event::BranchReport;
use broker::id::SessionId;
use broker::shard_state::TransactionDecision;

use super::script_words::ScriptWords;
use super::script_world::ScriptWorld;

impl ScriptWorld {
    /// `branch NAME` begins it, and `prepare` ends it.
    pub fn begin_branch(&mut self, words: &ScriptWords<'_>, session: SessionId) {
        let preparation = BranchPreparation {
            name: words.plain[1].into(),
            user: words.value("user").unwrap_or("ann").into(),
            fingerprint: words.number("fingerprint"),
            is_reconnected: words.has("reconnected"),
            only_repeats: words.has("only-repeats"),
        };
        self.world.commands.begin_branch(session, preparation);
    }

    /// `acknowledge CONSUMER MESSAGE…`, in a transaction.
    pub fn acknowledge(&mut self, words: &ScriptWords<'_>, line: &str) {
        let held = |name: &&str| self.held[&(words.plain[1].to_owned(), (*name).to_owned())];
        let held: Vec<_> = words.plain[2..].iter().map(held).collect();
        let deliveries = held.iter().map(|one| (one.queue, vec![one.position]));
        self.ask(held[0].session, line, |token| {
            let deliveries = deliveries.collect();
            BranchCommand::Acknowledge { token, deliveries }.into()
        });
    }

    /// `decide NAME commit`, `decide NAME abort`; as an operator, or with `user=` or `checked=`.
    pub fn decide(&mut self, words: &ScriptWords<'_>, session: SessionId, line: &str) {
        let decision = match words.plain[2] {
            "commit" => TransactionDecision::Commit,
            "abort" => TransactionDecision::Abort,
            other => panic!("no decision {other}"),
        };
        let by = match (words.value("user"), words.number("checked")) {
            (Some(user), _) => BranchDecider::Owner(user.into()),
            (None, Some(transaction)) => BranchDecider::Checked { transaction },
            (None, None) => BranchDecider::Operator,
        };
        self.ask(session, line, |token| {
            let name = words.plain[1].into();
            let decide = BranchCommand::Decide {
                token,
                name,
                by,
                decision,
            };
            decide.into()
        });
    }
}

/// `name:sends+acknowledgements` for each.
pub fn render(branches: &[BranchReport]) -> String {
    let row = |one: &BranchReport| format!(" {}:{}+{}", one.name, one.sends, one.acknowledgements);
    format!("branches{}", String::from_iter(branches.iter().map(row)))
}
