//! Gives the [account of memory](broker::memory) its limit and the measurements.

use super::Reactor;
use crate::net::owner::TableOwner;
use crate::system::usage::request_trim;

impl Reactor {
    /// Must be called in each turn that serves clients, before they are read.
    pub(super) fn update_memory_account(&mut self) {
        if self.disk_is_behind() {
            self.event_loop.excuse_uploads();
        }
        let (engine, process) = (&self.event_loop.engine, self.monitor.memory());
        let account = self.topology().memory();
        // 0 raises the alarm, and says nothing about the memory.
        if process.bytes_max != Some(0) {
            account.set_limit(process.bytes_max);
        }
        account.set_messages(engine.held_bytes() as u64);
        // The kernel maps as much of the program as it likes, and can drop that at any time.
        account.set_resident(self.monitor.heap_bytes());
        if account.is_process_too_large() {
            request_trim();
        }
        // Output gets half as much while other charges take half of the limit.
        let lasting = account
            .charged_bytes()
            .saturating_sub(account.passing_bytes());
        let limit = account.limit_bytes();
        let for_output = limit.map(|it| if lasting > it / 2 { it / 2 } else { it });
        let connections = &mut self.event_loop.connections;
        connections.output.follow_memory_limit(for_output);
        (connections.workers).set_memory(limit, connections.output.is_rationing());
        self.event_loop.engine.fit_buffers();
    }
}
