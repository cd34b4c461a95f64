//! The command at the front of the input, while it waits for the broker. It is executed again from
//! the start when everything that it requested is answered; until then, later commands wait.

use broker::refusal::Refusal;
use declarations::activemq::error::OpenwireError;
use jms::ConsumerKey;

/// The result of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CommandProgress {
    Done,
    /// The command waits for an answer and is then executed again from the start.
    Retry,
}

pub(crate) type CommandResult = Result<CommandProgress, OpenwireError>;

#[derive(Default)]
pub(crate) struct WaitingCommand {
    /// Unanswered requests that block the next command.
    barriers: u32,
    /// The command will be executed again. It goes before the sends that an alarm has blocked.
    is_retrying: bool,
    /// One of the barriers stands for the decisions of an outside backend.
    awaits_rights: bool,
    /// The first request that was refused.
    refusal: Option<Refusal>,
    /// A browser that waits until earlier sends of its connection are stored.
    browser: Option<ConsumerKey>,
    /// The queue whose deletion the command requested.
    removed_queue: Option<Box<str>>,
}

impl WaitingCommand {
    /// Whether no command may be executed.
    pub fn is_blocked(&self) -> bool {
        self.barriers > 0
    }

    /// Blocks the next command until one more request is answered.
    pub fn add_barrier(&mut self) {
        self.barriers += 1;
    }

    /// A request is answered.
    pub fn remove_barrier(&mut self) {
        self.barriers = self.barriers.saturating_sub(1);
    }

    pub fn is_retrying(&self) -> bool {
        self.is_retrying
    }

    /// The command was executed once.
    pub fn set_progress(&mut self, progress: CommandProgress) {
        // A command that waits for its rights has not begun, and so gets no precedence by that.
        if !self.awaits_rights {
            self.is_retrying = progress == CommandProgress::Retry;
        }
    }

    pub fn await_rights(&mut self) {
        self.barriers += u32::from(!std::mem::replace(&mut self.awaits_rights, true));
    }

    /// Returns whether there is a barrier to remove.
    pub fn take_rights_wait(&mut self) -> bool {
        std::mem::take(&mut self.awaits_rights)
    }

    /// A request of the command was refused. The first refusal counts.
    pub fn refuse(&mut self, refusal: Refusal) {
        self.refusal.get_or_insert(refusal);
    }

    pub fn take_refusal(&mut self) -> Option<Refusal> {
        self.refusal.take()
    }

    /// Returns whether a browser must wait for earlier sends: it does so once.
    pub fn must_synchronize(&mut self, browser: ConsumerKey) -> bool {
        self.browser.replace(browser) != Some(browser)
    }

    /// The browser no longer waits.
    pub fn synchronized(&mut self) {
        self.browser = None;
    }

    /// The command deletes this queue.
    pub fn remove_queue(&mut self, queue: &str) {
        self.removed_queue = Some(queue.into());
    }

    /// Returns whether the command has deleted this queue.
    pub fn has_removed(&mut self, queue: &str) -> bool {
        let removed = self.removed_queue.take();
        removed.is_some_and(|removed| *removed == *queue)
    }

    /// The command failed and is not executed again.
    pub fn failed(&mut self) {
        self.browser = None;
        self.removed_queue = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker::refusal::ResourceKind;

    #[test]
    fn a_command_waits_for_all_its_requests() {
        let refusal = |name: &str| Refusal::NotFound {
            kind: ResourceKind::Queue,
            name: name.into(),
        };
        let mut waiting = WaitingCommand::default();
        waiting.add_barrier();
        waiting.add_barrier();
        waiting.refuse(refusal("a"));
        waiting.remove_barrier();
        assert!(waiting.is_blocked());
        waiting.refuse(refusal("b"));
        waiting.remove_barrier();
        assert!(!waiting.is_blocked());
        assert_eq!(waiting.take_refusal(), Some(refusal("a")));
        assert_eq!(waiting.take_refusal(), None);
    }

    #[test]
    fn a_retried_command_knows_what_it_has_done() {
        let mut waiting = WaitingCommand::default();
        assert!(waiting.must_synchronize((1, 1)));
        assert!(!waiting.must_synchronize((1, 1)));
        assert!(waiting.must_synchronize((1, 2)), "another browser");
        waiting.remove_queue("q");
        assert!(waiting.has_removed("q"));
        waiting.remove_queue("q");
        waiting.failed();
        assert!(!waiting.has_removed("q"));
    }
}
