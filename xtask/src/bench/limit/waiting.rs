//! The bare program for senders that wait for each confirm.
//!
//! A message needs four calls on sockets: two reads for it and its acknowledgement, and two writes for its confirm and
//! its delivery. The program needs no poll, because it takes its clients in turn. All senders share each sync, and
//! the blocks of its log are written already.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use super::{BLOCK_BYTES, BareRun, SEGMENT_BYTES, connected, thread_cpu_us};

const BODY_BYTES: usize = 1 << 10;

/// The connections of a producer and a consumer.
type SocketPair = [TcpStream; 2];

/// The bare program is this thread.
pub fn run(dir: &Path, senders: usize, time: Duration) -> io::Result<BareRun> {
    fs::create_dir_all(dir)?;
    let mut log = File::create_new(dir.join("segment"))?;
    // Larger writes would give the file large pages, which a sync writes whole.
    for _ in 0..SEGMENT_BYTES / BLOCK_BYTES as u64 {
        log.write_all(&[0; BLOCK_BYTES])?;
    }
    log.sync_all()?;
    let (mut clients, mut served) = (Vec::new(), Vec::new());
    for _ in 0..senders {
        let (producer, consumer) = (connected()?, connected()?);
        clients.push([producer.0, consumer.0]);
        served.push([producer.1, consumer.1]);
    }
    thread::scope(|scope| {
        scope.spawn(|| send_and_receive(clients));
        let (start, before) = (Instant::now(), thread_cpu_us());
        let messages = serve(served, &log, start + time)? as f64;
        Ok(BareRun {
            cpu_us: (thread_cpu_us() - before) / messages,
            per_second: messages / start.elapsed().as_secs_f64(),
        })
    })
}

/// Ends when the connections do.
fn send_and_receive(mut clients: Vec<SocketPair>) -> io::Result<()> {
    let mut body = [b'x'; BODY_BYTES];
    loop {
        for [producer, consumer] in &mut clients {
            consumer.write_all(&[1])?;
            producer.write_all(&body)?;
        }
        for [producer, consumer] in &mut clients {
            producer.read_exact(&mut [0])?;
            consumer.read_exact(&mut body)?;
        }
    }
}

/// Returns the number of messages.
fn serve(mut clients: Vec<SocketPair>, log: &File, end: Instant) -> io::Result<usize> {
    let mut group = vec![0; clients.len() * BODY_BYTES];
    let offsets = (0..=SEGMENT_BYTES - group.len() as u64).step_by(group.len());
    let mut messages = 0;
    for offset in offsets.cycle().take_while(|_| Instant::now() < end) {
        for ([producer, consumer], body) in clients.iter_mut().zip(group.chunks_mut(BODY_BYTES)) {
            producer.read_exact(body)?;
            consumer.read_exact(&mut [0])?;
        }
        log.write_all_at(&group, offset)?;
        log.sync_data()?;
        for ([producer, consumer], body) in clients.iter_mut().zip(group.chunks(BODY_BYTES)) {
            producer.write_all(&[1])?;
            consumer.write_all(body)?;
        }
        messages += clients.len();
    }
    Ok(messages)
}
