//! The limits of sizes, memory and work.

use front_stream::StreamSettings;
use gateway::frontend::{ProcessMemory, Protocol};
use settings::{AmqpConfig, StreamConfig};
use testbed::amqp_client::AmqpTestClient;
use testbed::harness::GatewayHarness;
use testbed::stream_client::{StreamPeer, harness, harness_with};

fn publisher(world: &mut GatewayHarness) -> StreamPeer {
    let mut peer = StreamPeer::open(world);
    assert!(
        peer.say(world, "create s; publisher 0 s")
            .ends_with("declare-publisher ok")
    );
    peer
}

fn published(world: &mut GatewayHarness) -> u64 {
    world.counters(Protocol::Stream).published
}

#[test]
fn a_connection_with_many_unconfirmed_entries_is_not_read() {
    let world = &mut harness_with(StreamSettings {
        stream: StreamConfig {
            initial_credits: 3,
            credits_required_for_unblocking: 1,
            ..StreamConfig::default()
        },
        ..StreamSettings::default()
    });
    let (mut flood, mut other) = (publisher(world), publisher(world));
    world.stop_log();
    assert_eq!(
        flood.say(
            world,
            "publish 0 1=a 2=b; publish 0 3=c; publish 0 4=d; publish 0 5=e"
        ),
        ""
    );
    assert_eq!(other.say(world, "publish 0 1=f"), "");
    assert_eq!(
        (published(world), world.is_read_paused(flood.session)),
        (4, true)
    );
    world.continue_log();
    assert_eq!(
        flood.read(world),
        "confirm 0: 1 2 3; confirm 0: 4; confirm 0: 5"
    );
    assert!(!world.is_read_paused(flood.session));
}

#[test]
fn all_connections_share_the_memory_for_unconfirmed_messages() {
    let world = &mut harness();
    // An eighth of it has room for two messages.
    world.memory_measured(ProcessMemory {
        resident_bytes: 0,
        bytes_max: Some(8 * 250_000),
    });
    let mut peers = [(); 6].map(|()| publisher(world));
    world.stop_log();
    for (peer, text) in peers.iter_mut().zip([
        "a*100000",
        "gzip[b*100000]",
        "zstd[c*100000]",
        "d*100000",
        "e",
        "lz4[f*900000]",
    ]) {
        assert_eq!(peer.say(world, &format!("publish 0 1={text}")), "");
    }
    assert_eq!(published(world), 2);
    // The messages of a closed connection are in memory, too.
    world.disconnect(peers[0].session);
    world.disconnect(peers[3].session);
    assert_eq!(published(world), 2);
    world.continue_log();
    world.run_due();
    for index in [1, 2, 4, 5] {
        assert_eq!(peers[index].read(world), "confirm 0: 1");
    }
    assert_eq!(
        peers[1].say(world, "subscribe 0 s 2 9"),
        "subscribe ok; deliver 0 @2 c*100000 e; deliver 0 @4 f*900000"
    );
}

#[test]
fn a_large_batch_is_unpacked_in_several_turns_while_others_go_on() {
    let world = &mut harness();
    let (mut large, mut small, mut plain) = (publisher(world), publisher(world), publisher(world));
    let bytes = large.encode("publish 0 1=lz4[a*6000000,b*6000000] 2=lz4[c]");
    world.send(large.session, &bytes);
    let bytes = [
        small.encode("publish 0 1=gzip[d]"),
        plain.encode("publish 0 1=e"),
    ];
    world.send_later(small.session, &bytes[0]);
    world.send(plain.session, &bytes[1]);
    assert_eq!(
        [&mut large, &mut small, &mut plain].map(|it| it.read(world)),
        ["", "", "confirm 0: 1"]
    );
    assert!(world.run_due() > 1);
    assert_eq!(small.read(world), "confirm 0: 1");
    assert_eq!(published(world), 5);
}

#[test]
fn a_closed_connection_frees_the_unpacker() {
    let world = &mut harness();
    let (mut large, mut small) = (publisher(world), publisher(world));
    let bytes = large.encode("publish 0 1=lz4[a*12000000]");
    world.send(large.session, &bytes);
    world.disconnect(large.session);
    assert_eq!(small.say(world, "publish 0 1=gzip[d]"), "confirm 0: 1");
    assert_eq!(published(world), 1);
}

#[test]
fn sizes_have_limits() {
    let world = &mut harness_with(StreamSettings {
        amqp: AmqpConfig {
            max_message_size: 100,
            ..AmqpConfig::default()
        },
        stream: StreamConfig {
            max_uncompressed_sub_entry_batch_size: 200,
            max_super_stream_partitions: 2,
            ..StreamConfig::default()
        },
        ..StreamSettings::default()
    });
    let mut peer = publisher(world);
    let (longest, long) = ("n".repeat(255), "n".repeat(256));
    for (command, answer) in [
        (
            "publish 0 1=a*100 2=a*101 3=a".to_owned(),
            "confirm 0: 1; error 0: 2=0x11 3=0x11",
        ),
        (
            "publish 0 1=gzip[a*96,b*96] 2=gzip[a*96,b*97]".to_owned(),
            "confirm 0: 1; error 0: 2=0x11",
        ),
        (
            "publish 0 1=none[a*96,b*96] 2=none[a*96,b*97]".to_owned(),
            "confirm 0: 1; error 0: 2=0x11",
        ),
        ("publish 0 1=snappy[a*101]".to_owned(), "error 0: 1=0x11"),
        (
            format!("publish 0 1={longest}/a 2={long}/a"),
            "confirm 0: 1; error 0: 2=0x11",
        ),
        (
            format!("publisher 1 s {long}; publisher 1 s {longest}"),
            "declare-publisher 0x11; declare-publisher ok",
        ),
        (
            format!("subscribe 0 s next 1 name={long}; subscribe 0 s next 1 name={longest}"),
            "subscribe 0x11; subscribe ok",
        ),
        (
            format!(
                "subscribe 1 s next 1{}",
                format!(" filter.0={long}").repeat(256)
            ),
            "subscribe 0x11",
        ),
        (
            format!("store s {long} 1; offset s {long}"),
            "query-offset 0x13 0",
        ),
        (format!("create {long}"), "create 0x11"),
        (
            "create-super x a/0 b/1 c/2; create-super x a/0 b/1".to_owned(),
            "create-super-stream 0x11; create-super-stream ok",
        ),
    ] {
        assert_eq!(peer.say(world, &command), answer, "{command:.40}");
    }
    let lines = world.take_log_lines();
    assert!(
        matches!(&lines[..], [line] if line.contains("max_message_size")),
        "{lines:?}"
    );
}

#[test]
fn a_client_that_does_not_read_gets_no_further_answers() {
    let world = &mut harness_with(StreamSettings {
        unsent_bytes_max: 1000,
        ..StreamSettings::default()
    });
    let (mut open, mut new) = (StreamPeer::open(world), StreamPeer::dial(world));
    for (peer, command) in [(&mut open, "versions"), (&mut new, "properties")] {
        world.stop_receiving(peer.session);
        world.send(peer.session, &peer.encode(command).repeat(100));
        let (unread, unsent) = world.kept(peer.session);
        assert!(unread > 0 && unsent < 1500, "{command}: {unread}, {unsent}");
    }
}

#[test]
fn lookups_beyond_those_of_a_turn_wait_for_the_next() {
    let world = &mut harness();
    let mut peer = StreamPeer::open(world);
    let partitions = String::from_iter((0..1000).map(|index| format!(" p{index}/{index}")));
    assert_eq!(
        peer.say(world, &format!("create-super x{partitions}")),
        "create-super-stream ok"
    );
    world.send_later(peer.session, &peer.encode("partitions x").repeat(100));
    world.read_turn(0);
    let early = peer.frames(world).len();
    world.run_due();
    assert!(early < 100);
    assert_eq!(
        peer.frames(world),
        vec!["partitions ok p0 … p999 (1000)"; 100 - early]
    );
}

#[test]
fn messages_of_amqp_are_converted_and_found_by_their_time() {
    let world = &mut harness();
    let (mut peer, mut amqp) = (publisher(world), AmqpTestClient::open(world));
    peer.say(world, "publish 0 1=early");
    world.advance_time(1000);
    let time = world.now().0;
    amqp.publish(world, "", "s", &Default::default(), b"late");
    let answer = peer.say(
        world,
        &format!("resolve s @{time}; subscribe 0 s @{time} 1"),
    );
    assert!(
        answer.starts_with("resolve-offset-spec ok 1; subscribe ok; deliver 0 @1 "),
        "{answer}"
    );
    assert!(
        answer.contains("x-routing-key") && answer.ends_with("late"),
        "{answer}"
    );
}

#[test]
fn readers_that_take_nothing_share_the_bound_of_unsent_output() {
    const MEMORY_BYTES: usize = 16 << 20;
    let world = &mut harness();
    let mut peer = publisher(world);
    for _ in 0..20 {
        assert_eq!(peer.say(world, "publish 0 1=a*200000"), "confirm 0: 1");
    }
    world.memory_measured(ProcessMemory {
        resident_bytes: 0,
        bytes_max: Some(MEMORY_BYTES as u64),
    });
    let mut unsent = 0;
    for _ in 0..10 {
        let mut reader = StreamPeer::open(world);
        world.stop_receiving(reader.session);
        world.send(reader.session, &reader.encode("subscribe 0 s first 99"));
        unsent += world.kept(reader.session).1;
    }
    assert!((1 << 20..MEMORY_BYTES / 2).contains(&unsent), "{unsent}");
}

#[test]
fn a_frame_that_has_waited_does_not_overtake_a_refused_one() {
    let world = &mut harness_with(StreamSettings {
        stream: StreamConfig {
            initial_credits: 1,
            ..StreamConfig::default()
        },
        ..StreamSettings::default()
    });
    let (mut peer, mut reader) = (publisher(world), StreamPeer::open(world));
    peer.say(world, "publisher 1 s p");
    world.stop_log();
    peer.say(world, "publish 0 1=a");
    world.disk_full(true);
    assert_eq!(peer.say(world, "publish 1 1=b; publish 1 2=c"), "");
    world.continue_log();
    world.disk_full(false);
    assert_eq!(
        peer.read(world),
        "confirm 0: 1; error 1: 1=0x0f; lost s 0x06; error 1: 2=0x12"
    );
    assert_eq!(
        reader.say(world, "sequence s p"),
        "query-publisher-sequence ok 0"
    );
}

#[test]
fn the_chunks_of_a_subscription_begin_small() {
    let world = &mut harness();
    let mut peer = publisher(world);
    let entries = String::from_iter((0..500).map(|id| format!(" {id}=m{id}")));
    peer.say(world, &format!("publish 0{entries}"));
    assert_eq!(
        peer.say(world, "subscribe 0 s first 1"),
        "subscribe ok; deliver 0 @0 m0 … m63 (64)"
    );
    assert_eq!(
        peer.say(world, "credit 0 9"),
        "deliver 0 @64 m64 … m191 (128); deliver 0 @192 m192 … m447 (256); deliver 0 @448 m448 … m499 (52)"
    );
}

#[test]
fn every_kind_of_refused_entry_drops_a_publisher_with_a_name() {
    let long_filter = format!("{}/a", "f".repeat(256));
    for bad in [
        "a*1001",
        "none[a*1001]",
        "gzip[a*1001]",
        "none+1[a]",
        "gzip+1[a]",
        &long_filter,
    ] {
        let world = &mut harness_with(StreamSettings {
            amqp: AmqpConfig {
                max_message_size: 1000,
                ..AmqpConfig::default()
            },
            ..StreamSettings::default()
        });
        let mut peer = StreamPeer::open(world);
        peer.say(world, "create s; publisher 0 s p");
        assert_eq!(
            peer.say(world, &format!("publish 0 1={bad}; publish 0 2=b")),
            "error 0: 1=0x11; error 0: 2=0x06; lost s 0x06",
            "{bad}"
        );
        peer.say(world, "publisher 0 s p; publish 0 1=a 2=b");
        assert_eq!(
            peer.say(world, "subscribe 0 s first 1"),
            "subscribe ok; deliver 0 @0 a b"
        );
    }
}
