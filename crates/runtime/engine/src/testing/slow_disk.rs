//! On a disk of any speed, a confirm waits a bounded time behind floods, and these keep the disk busy. The simulated
//! disk has the clock.

use std::time::Duration;

use broker::command_batch::{Destination, IfDeleted, PublishCommand};
use broker::id::SessionId;
use broker::node::PublisherPace;
use broker::record::Envelope;
use formats::language::StoredLanguage;
use gateway::event_loop::Engine;
use gateway::frontend::Alarms;
use store::{Disk, DiskSpeed, SimDisk};

use super::event_loop::TestEventLoop;
use super::short_turns::with_queues;
use super::start_memory::NOW;

const BYSTANDER: SessionId = SessionId(100);
/// Of one read from a socket.
const READ_BYTES: usize = 128 << 10;

/// Returns whether the session was read.
fn offer(server: &mut TestEventLoop, session: SessionId, to: &[Destination], bytes: usize) -> bool {
    if server.engine.publisher_pace(session, NOW) == PublisherPace::Held {
        return false;
    }
    let mut envelope = Envelope::new(StoredLanguage::Amqp.id(), "", "q0", NOW);
    (envelope.persistent, envelope.body) = (true, 2..2);
    let publish = PublishCommand {
        token: None,
        envelope: &envelope,
        destinations: to,
        tag_hash: 0,
        producer: None,
        if_deleted: IfDeleted::Notify,
    };
    server
        .commands
        .publish(session, publish, &[&vec![0; bytes]]);
    server.turn(|_| Alarms::NONE).unwrap();
    true
}

#[test]
fn floods_share_a_busy_disk_and_a_bystander_waits_a_bounded_time() {
    for (bytes_per_second, floods) in [(25_000_000, 1), (125_000_000, 1), (125_000_000, 4)] {
        let disk = SimDisk::new();
        disk.set_speed(DiskSpeed {
            bytes_per_second,
            ..DiskSpeed::CLOUD
        });
        let (mut server, queue) = with_queues(&disk, 1);
        let (mut reads, mut waits) = (vec![0; floods], Vec::new());
        for _ in 0..12 {
            let mut is_read = true;
            while std::mem::take(&mut is_read) {
                for (flood, reads) in (1..).zip(&mut reads) {
                    if offer(&mut server, SessionId(flood), &queue, READ_BYTES) {
                        (*reads, is_read) = (*reads + 1, true);
                    }
                }
                assert!(server.engine.unsynced_bytes() < 8 << 20, "nobody is held");
            }
            assert!((0..3).all(|_| offer(&mut server, BYSTANDER, &queue, 1000)));
            let began = disk.now();
            server.engine.records.store.step();
            waits.push(disk.now() - began);
            while server.turn(|_| Alarms::NONE).unwrap() {}
        }
        let case = format!("{floods} at {bytes_per_second}: {waits:?}, {reads:?}");
        // The first waits are those of a disk whose speed is only assumed.
        let bounds = Duration::from_millis(20)..Duration::from_millis(50);
        assert!(waits[4..].iter().all(|it| bounds.contains(it)), "{case}");
        assert!(reads.iter().all(|it| 5 * it >= 4 * reads[0]), "{case}");
    }
}
