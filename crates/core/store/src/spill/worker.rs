//! Accesses the spill files with two workers: one writes and removes, one reads, so that reads do not
//! wait for writes. Each runs its jobs in order, on a thread that calls `wake` after each job, or step
//! by step in simulations.
//!
//! The channels are unbounded: [`Spill`](super::Spill) limits the number of running jobs.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{Builder, JoinHandle};

use super::block::{SpilledItem, UnwrittenBlock, find, is_table_intact, table_bytes};
use super::files::{SpillFileId, SpillLocation};
use crate::disk::{Disk, DiskFile, write_at};
use crate::log_thread::StoreWaker;

/// Items with at most this many bytes between them are read together.
const GAP_BYTES_MAX: usize = 16 << 10;

pub(super) enum SpillJob {
    /// Removes the files of earlier processes.
    Clear,
    Write {
        block: u64,
        at: SpillLocation,
        bytes: UnwrittenBlock,
    },
    Remove(SpillFileId),
    /// Reads some items of a block.
    Items {
        at: SpillLocation,
        count: u32,
        keys: Vec<u64>,
    },
    /// Reads a whole block.
    Block {
        block: u64,
        at: SpillLocation,
        bytes: usize,
    },
}

/// Items by key; `None`: the item is damaged. Released items may be missing.
pub(super) type ReadItems = Vec<(u64, Option<Arc<[u8]>>)>;

pub(super) enum SpillJobResult {
    Written {
        block: u64,
        at: SpillLocation,
        result: io::Result<()>,
    },
    Items {
        at: SpillLocation,
        keys: Vec<u64>,
        result: io::Result<ReadItems>,
    },
    Block {
        block: u64,
        result: io::Result<Vec<u8>>,
    },
    /// A file cannot be removed and takes space.
    NotRemoved(String),
}

/// The directory of the files. Each owner uses its own file names: a process that lost the lock of
/// the data directory may run for a moment, and must not write or remove the files of the next one.
#[derive(Clone)]
pub(super) struct SpillFolder {
    pub disk: Arc<dyn Disk>,
    pub name: &'static str,
    /// A random number.
    pub owner: u64,
}

impl SpillFolder {
    fn file(&self, id: SpillFileId) -> String {
        format!("{}/{:016x}-{:08}", self.name, self.owner, id.0)
    }

    /// Removes a file. Returns the reason if that fails.
    fn remove(&self, name: &str) -> Option<String> {
        match self.disk.remove(name) {
            Ok(()) => None,
            // It was never created, or another process has removed it.
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => Some(format!("cannot remove {name}: {error}")),
        }
    }

    /// Removes the files whose name begins with `prefix`. Returns the reason if one stays.
    fn remove_all(&self, prefix: &str) -> Option<String> {
        let names = self.disk.list(self.name).unwrap_or_default();
        let mut fault = None;
        for name in names.iter().filter(|name| name.starts_with(prefix)) {
            fault = fault.or(self.remove(&format!("{}/{name}", self.name)));
        }
        fault
    }

    /// Removes the own files, and the directory unless another process has files there.
    fn close(&self) {
        // A file that stays is removed by the next process.
        let _ = self.remove_all(&format!("{:016x}-", self.owner));
        let _ = self.disk.remove_dir(self.name);
    }
}

/// Runs the jobs. Dropping this ends the threads and removes the files.
pub(super) struct SpillWorkers {
    folder: SpillFolder,
    writer: Option<Sender<SpillJob>>,
    reader: Option<Sender<SpillJob>>,
    done: Receiver<SpillJobResult>,
    threads: Vec<JoinHandle<()>>,
    /// The workers, if there are no threads.
    manual: Vec<SpillWorker>,
}

impl SpillWorkers {
    /// Without `wake` there are no threads: [`SpillWorkers::step`] runs the jobs.
    pub fn start(folder: SpillFolder, wake: Option<&StoreWaker>) -> io::Result<SpillWorkers> {
        let (results, done) = channel();
        let ((writer, writes), (reader, reads)) = (channel(), channel());
        let mut workers = SpillWorkers {
            folder,
            writer: Some(writer),
            reader: Some(reader),
            done,
            threads: Vec::new(),
            manual: Vec::new(),
        };
        for (name, jobs) in [("spill-write", writes), ("spill-read", reads)] {
            let worker = SpillWorker {
                folder: workers.folder.clone(),
                jobs,
                results: results.clone(),
                open: None,
            };
            if let Some(wake) = wake.cloned() {
                let thread = Builder::new().name(name.into());
                let thread = thread.spawn(move || worker.run(&wake))?;
                workers.threads.push(thread);
            } else {
                workers.manual.push(worker);
            }
        }
        Ok(workers)
    }

    pub fn submit(&self, job: SpillJob) {
        let to = match &job {
            SpillJob::Clear | SpillJob::Write { .. } | SpillJob::Remove(_) => &self.writer,
            SpillJob::Items { .. } | SpillJob::Block { .. } => &self.reader,
        };
        let to = to.as_ref().expect("open until this is dropped");
        to.send(job)
            .expect("a worker works until nothing more can come");
    }

    /// Without threads: runs the submitted jobs.
    pub fn step(&mut self) {
        for worker in &mut self.manual {
            while let Ok(job) = worker.jobs.try_recv() {
                worker.perform(job);
            }
        }
    }

    pub fn next_result(&self) -> Option<SpillJobResult> {
        self.done.try_recv().ok()
    }
}

impl Drop for SpillWorkers {
    fn drop(&mut self) {
        (self.writer, self.reader) = (None, None);
        for thread in self.threads.drain(..) {
            // The panic of a thread was already printed.
            let _ = thread.join();
        }
        self.folder.close();
    }
}

/// Runs the jobs of one channel.
struct SpillWorker {
    folder: SpillFolder,
    jobs: Receiver<SpillJob>,
    results: Sender<SpillJobResult>,
    /// The file that was written last. After a read no file stays open: it would keep its disk space
    /// after it was removed.
    open: Option<(SpillFileId, Arc<dyn DiskFile>)>,
}

impl SpillWorker {
    fn run(mut self, wake: &StoreWaker) {
        while let Ok(job) = self.jobs.recv() {
            self.perform(job);
            wake();
        }
    }

    fn perform(&mut self, job: SpillJob) {
        let done = match job {
            SpillJob::Clear => self.folder.remove_all("").map(SpillJobResult::NotRemoved),
            SpillJob::Remove(file) => {
                self.open.take_if(|(open, _)| *open == file);
                let reason = self.folder.remove(&self.folder.file(file));
                reason.map(SpillJobResult::NotRemoved)
            }
            SpillJob::Write { block, at, bytes } => {
                let result = self.write(at, &bytes);
                Some(SpillJobResult::Written { block, at, result })
            }
            SpillJob::Items { at, count, keys } => {
                let result = self.read_items(at, count, &keys);
                Some(SpillJobResult::Items { at, keys, result })
            }
            SpillJob::Block { block, at, bytes } => {
                let file = self.folder.disk.open(&self.folder.file(at.file));
                let result = file.and_then(|file| read(&*file, at.offset, bytes));
                Some(SpillJobResult::Block { block, result })
            }
        };
        if let Some(done) = done {
            let sent = self.results.send(done);
            sent.expect("the results are received until the worker has ended");
        }
    }

    /// Each file is created with its first block.
    fn write(&mut self, at: SpillLocation, block: &UnwrittenBlock) -> io::Result<()> {
        let file = match self.open.take() {
            Some((open, file)) if open == at.file => file,
            Some(_) | None => {
                let SpillFolder { disk, name, .. } = &self.folder;
                let file = self.folder.file(at.file);
                if at.offset == 0 {
                    disk.create_dir(name)?;
                    disk.create(&file)?
                } else {
                    disk.open(&file)?
                }
            }
        };
        let (table, rest) = block.encode();
        if !table.is_empty() {
            write_at(&*file, &table, at.offset)?;
        }
        write_at(&*file, rest, at.offset + table.len() as u64)?;
        self.open = Some((at.file, file));
        Ok(())
    }

    /// Reads the items with the given keys.
    fn read_items(&self, at: SpillLocation, count: u32, keys: &[u64]) -> io::Result<ReadItems> {
        let file = self.folder.disk.open(&self.folder.file(at.file))?;
        let table = read(&*file, at.offset, table_bytes(count))?;
        if !is_table_intact(&table) {
            return Err(io::Error::new(ErrorKind::InvalidData, "wrong checksum"));
        }
        let requested = keys.iter().filter_map(|key| find(&table, *key));
        let mut requested: Vec<SpilledItem> = requested.collect();
        requested.sort_unstable_by_key(|item| item.range().start);
        let mut found = Vec::with_capacity(requested.len());
        for run in requested.chunk_by(|a, b| b.range().start <= a.range().end + GAP_BYTES_MAX) {
            let (Some(first), Some(last)) = (run.first(), run.last()) else {
                continue;
            };
            let (start, end) = (first.range().start, last.range().end);
            let offset = at.offset + (table.len() + start) as u64;
            let read = read(&*file, offset, end - start)?;
            for item in run {
                let range = item.range();
                let bytes = &read[range.start - start..range.end - start];
                found.push((item.key, item.is_intact(bytes).then(|| bytes.into())));
            }
        }
        Ok(found)
    }
}

fn read(file: &dyn DiskFile, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
    let mut read = vec![0; bytes];
    match file.read_at(&mut read, offset)? == bytes {
        true => Ok(read),
        false => Err(ErrorKind::UnexpectedEof.into()),
    }
}
