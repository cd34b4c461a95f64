//! Runs the work of the log: on threads, in the owner for small groups, or step by step in
//! simulations.

use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::Store;
use super::member_writer::MemberWriter;
use crate::error::StoreError;
use crate::log_queue::{JobPriority, LogJob};
use crate::log_thread::{LogThread, LogThreadNext, StoreEvent};
use crate::pool::StorePool;

/// Threads that read from the log and write checkpoints.
const POOL_THREADS: usize = 2;

pub(super) enum StoreDriver {
    Threads(Arc<Mutex<LogThread>>, Vec<JoinHandle<()>>),
    Manual(Box<LogThread>, Arc<StorePool>),
}

impl StoreDriver {
    pub fn threads(engine: LogThread, pool: StorePool) -> Result<StoreDriver, StoreError> {
        let spawn = |name: &str, work: Box<dyn FnOnce() + Send>| {
            thread::Builder::new()
                .name(name.to_owned())
                .spawn(work)
                .map_err(StoreError::io(name, "start the thread"))
        };
        let engine = Arc::new(Mutex::new(engine));
        let log = Arc::clone(&engine);
        let mut threads = vec![spawn("log", Box::new(move || LogThread::run(&log)))?];
        let pool = Arc::new(pool);
        for _ in 0..POOL_THREADS {
            let pool = Arc::clone(&pool);
            threads.push(spawn("log-pool", Box::new(move || pool.run()))?);
        }
        Ok(StoreDriver::Threads(engine, threads))
    }
}

impl Store {
    /// Makes appended entries durable. Call it after the last append of a batch. Returns `true` if
    /// it has written and synced a small group itself, because the log thread is idle and syncs are
    /// fast; then [`Store::poll`] has the result at once.
    pub fn commit(&mut self) -> bool {
        self.trim();
        let StoreDriver::Threads(engine, _) = &self.driver else {
            return false;
        };
        if !self.uncommitted {
            return false;
        }
        let is_done = engine
            .try_lock()
            .is_ok_and(|mut engine| engine.commit_small());
        self.uncommitted = !is_done;
        self.commit_in_background();
        is_done
    }

    /// Whether [`Store::commit`] would probably write the group itself.
    pub fn commits_itself(&self) -> bool {
        let StoreDriver::Threads(engine, _) = &self.driver else {
            return false;
        };
        self.uncommitted && self.queue.is_small() && engine.try_lock().is_ok()
    }

    /// When the next sync is due, if steady traffic has put it off.
    pub fn sync_pause_end(&self) -> Option<Instant> {
        self.queue.pause_end()
    }

    /// Whether a sync that clients wait for runs, or begins at once.
    pub fn is_syncing_awaited(&self) -> bool {
        self.queue.is_syncing_awaited()
    }

    /// Blocks until [`Store::poll`] has something, at most for `limit`.
    pub fn await_completion(&self, limit: Duration) {
        self.outbox.wait(limit);
    }

    /// The same as [`Store::commit`], but always leaves the work to the log thread.
    pub fn commit_in_background(&mut self) {
        self.trim();
        if std::mem::take(&mut self.uncommitted) {
            self.queue.wake_if_due();
        }
    }

    /// Without threads: does the waiting work: the file `member`, one group commit, all loads, a
    /// slice of compaction, and a slice of the key index.
    pub fn step(&mut self) {
        self.step_after(Duration::MAX);
    }

    /// Like [`Store::step`], but compaction keeps its pauses. `elapsed` is the time since the last step.
    pub fn step_after(&mut self, elapsed: Duration) {
        let StoreDriver::Manual(engine, pool) = &mut self.driver else {
            return;
        };
        if self.poisoned {
            return;
        }
        if let Some(member) = &mut self.member
            && let Err(fault) = member.step(&self.outbox)
        {
            self.poisoned = true;
            return self.outbox.push(StoreEvent::Fault(fault));
        }
        let jobs = self.queue.take();
        if !jobs.is_empty()
            && let Err(fault) = engine.drain(jobs, &|event| self.outbox.push(event))
        {
            self.poisoned = true;
            return self.outbox.push(StoreEvent::Fault(fault));
        }
        while let Some(task) = self.tasks.take() {
            pool.perform(task);
        }
        if let Some(task) = self.tasks.take_slow(elapsed) {
            pool.perform(task);
        }
        if let Some(task) = self.tasks.take_keys() {
            pool.perform(task);
        }
    }

    /// Without threads: whether a search by key needs more steps.
    pub fn is_searching(&self) -> bool {
        self.tasks.is_searching()
    }

    /// Without threads: does the log thread's idle work, syncs `log/synced`, and scrubs a slice.
    pub fn idle(&mut self) {
        let StoreDriver::Manual(engine, pool) = &mut self.driver else {
            return;
        };
        if self.poisoned {
            return;
        }
        if let Err(fault) = engine.idle() {
            self.poisoned = true;
            return self.outbox.push(StoreEvent::Fault(fault));
        }
        for task in self.tasks.take_timed() {
            pool.perform(task);
        }
        self.step();
    }

    pub(super) fn end(&mut self) {
        self.queue.push(LogJob::Close, JobPriority::Soon);
        match &mut self.driver {
            StoreDriver::Threads(_, threads) => {
                let mut threads = threads.drain(..);
                // The log thread first: it may still have a checkpoint for the pool.
                let log = threads.next().map(JoinHandle::join);
                self.tasks.close();
                let pool = threads.map(JoinHandle::join);
                let member = self.member.take().map(MemberWriter::join);
                for ended in log.into_iter().chain(pool).chain(member) {
                    if ended.is_err() && !thread::panicking() {
                        panic!("a thread of the store panicked");
                    }
                }
            }
            StoreDriver::Manual(engine, pool) => {
                if !self.poisoned {
                    if let Some(member) = &mut self.member
                        && let Err(fault) = member.step(&self.outbox)
                    {
                        return self.outbox.push(StoreEvent::Fault(fault));
                    }
                    match engine.drain(self.queue.take(), &|event| self.outbox.push(event)) {
                        Ok(LogThreadNext::End | LogThreadNext::Continue) => {}
                        Err(fault) => return self.outbox.push(StoreEvent::Fault(fault)),
                    }
                    while let Some(task) = self.tasks.take() {
                        pool.perform(task);
                    }
                }
            }
        }
    }
}
