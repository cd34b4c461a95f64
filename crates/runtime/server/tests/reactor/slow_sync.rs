//! A sync that hesitates holds only the clients that need the disk.

use std::io::{self, IoSlice, Write};
use std::sync::{Arc, RwLock};

use store::{DataDirLock, Disk, DiskFile, FileDisk};

use super::{TestServer, config, frontends};

/// A disk or a file whose syncs take no time, except while a test holds `gate`.
struct Gated<T> {
    inner: T,
    gate: Arc<RwLock<()>>,
}

impl Gated<FileDisk> {
    fn file(&self, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        let gate = Arc::clone(&self.gate);
        Arc::new(Gated { inner, gate })
    }
}

impl Disk for Gated<FileDisk> {
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.inner.open(name)?))
    }

    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.inner.create(name)?))
    }

    fn create_dir(&self, name: &str) -> io::Result<()> {
        self.inner.create_dir(name)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.inner.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn remove_dir(&self, name: &str) -> io::Result<()> {
        self.inner.remove_dir(name)
    }

    fn sync_dir(&self, name: &str) -> io::Result<()> {
        self.inner.sync_dir(name)
    }

    fn list(&self, name: &str) -> io::Result<Vec<String>> {
        self.inner.list(name)
    }

    fn lock(&self, name: &str) -> io::Result<Arc<dyn DataDirLock>> {
        self.inner.lock(name)
    }
}

impl DiskFile for Gated<Arc<dyn DiskFile>> {
    fn sync_data(&self) -> io::Result<()> {
        drop(self.gate.read());
        Ok(())
    }

    fn len(&self) -> io::Result<u64> {
        self.inner.len()
    }

    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.inner.read_at(buf, offset)
    }

    fn write_vectored_at(&self, bufs: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        self.inner.write_vectored_at(bufs, offset)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.inner.allocate(len)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.inner.set_len(len)
    }
}

#[test]
fn transient_messages_flow_while_a_sync_hesitates() {
    // One message is a small group. The flood has more than may wait for the disk.
    for (messages, bytes) in [(1, 1), (1200, 64 << 10)] {
        let (dir, gate) = (tempfile::tempdir().unwrap(), Arc::new(RwLock::new(())));
        let disk = Gated {
            inner: FileDisk::new(dir.path()),
            gate: Arc::clone(&gate),
        };
        let server = TestServer::start_on(Arc::new(disk), config(dir.path()), frontends);
        let (mut sender, mut other) = (server.connect(), server.connect());
        assert_eq!(other.request("PUB vjobs x"), "STORED");
        for _ in 0..20 {
            assert_eq!(sender.request("PUB jobs x"), "STORED");
        }
        let hesitation = gate.write().unwrap();
        sender.send("PUB jobs x");
        let mut socket = sender.lines.get_ref().try_clone().unwrap();
        let line = format!("PUB jobs {}\n", "x".repeat(bytes));
        let writer = std::thread::spawn(move || {
            (1..messages).for_each(|_| socket.write_all(line.as_bytes()).unwrap())
        });
        for _ in 0..1000 {
            assert_eq!(other.request("PUB vjobs x"), "STORED");
        }
        assert!(!sender.has_input(), "a confirm has come before its sync");
        drop(hesitation);
        for _ in 0..messages {
            assert_eq!(sender.line(), "STORED");
        }
        writer.join().unwrap();
        server.stop();
    }
}
