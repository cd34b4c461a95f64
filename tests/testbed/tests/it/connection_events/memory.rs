//! The events of a server that is low on memory.

use broker::id::NamespaceId;
use broker::memory::{MemoryCharge, MemoryKind};
use broker::topology::{NamespaceSpec, TopologyChange};
use gateway::client_memory::{SWEEP_MS, UPLOAD_STALL_MS};
use gateway::frontend::{Alarms, CloseMode, Protocol, StompDialect};

use super::expected::Expected;
use super::scene::{BYSTANDER, SUBJECT, Scene, Wire, round_trip, without_noise};

const LIMIT_BYTES: u64 = 64 << 20;
const BODY_BYTES: usize = 100_000;

/// As if other connections of the subject had this much.
fn occupy(scene: &Scene, bytes: u64) -> MemoryCharge {
    let account = scene.world.topology().memory();
    account.set_exact_limit(LIMIT_BYTES);
    account
        .holder(SUBJECT, NamespaceId::DEFAULT)
        .charge(MemoryKind::Connections, bytes)
}

/// The largest holder still sends and receives, and its charges end with its connection.
pub fn shortage(wire: Wire, _: &Expected) {
    let mut scene = Scene::new(wire);
    let _others = occupy(&scene, LIMIT_BYTES * 72 / 100);
    let account = scene.world.topology().memory().clone();
    let holder = account.of_session(scene.subject.id()).unwrap();
    assert!(holder.bytes() > 0 && holder.admits(MemoryKind::Connections, 1).is_err());
    scene.world.advance_time(1_000);
    round_trip(&mut scene.world, &mut *scene.subject, SUBJECT, "tight");
    scene.assert_leaves_nothing();
    // The broker counts its deliveries in the background.
    scene.world.advance_time(3_000);
    assert_eq!(holder.bytes(), 0);
}

/// Leaves a large message in the socket of each client. The subject's is read first, and lacks the returned end.
fn begin_uploads(scene: &mut Scene) -> Vec<u8> {
    let body = "x".repeat(BODY_BYTES);
    scene.world.use_sockets();
    scene
        .subject
        .begin_produce(&mut scene.world, SUBJECT, &body);
    let end = scene
        .world
        .socket(scene.subject.id())
        .split_off(BODY_BYTES - 100);
    read_for(scene, 3_000);
    scene
        .bystander
        .begin_produce(&mut scene.world, BYSTANDER, &body);
    read_for(scene, UPLOAD_STALL_MS - 1_000);
    assert!(scene.world.socket(scene.subject.id()).is_empty());
    assert!(scene.world.socket(scene.bystander.id()).len() > BODY_BYTES / 2);
    assert_eq!(scene.world.closing(scene.subject.id()), None);
    scene.subject.listen(&mut scene.world);
    scene.bystander.listen(&mut scene.world);
    end
}

fn read_for(scene: &mut Scene, ms: u64) {
    for _ in 0..ms / SWEEP_MS {
        scene.world.read_turn(SWEEP_MS);
        scene.world.sync();
    }
}

fn assert_bystander_finishes(scene: &mut Scene) {
    read_for(scene, 3_000);
    assert!(scene.world.socket(scene.bystander.id()).is_empty());
    assert_ne!(without_noise(&scene.bystander.listen(&mut scene.world)), "");
    assert_eq!(scene.world.closing(scene.bystander.id()), None);
}

/// Without any free memory, uploads finish one after the other.
pub fn uploads_in_line(wire: Wire, _: &Expected) {
    let mut scene = Scene::new(wire);
    let _others = occupy(&scene, LIMIT_BYTES);
    let end = begin_uploads(&mut scene);
    scene.world.socket(scene.subject.id()).extend(end);
    assert_bystander_finishes(&mut scene);
    assert_ne!(scene.seen(), "");
    assert_eq!(scene.world.closing(scene.subject.id()), None);
}

pub fn stalled_upload(wire: Wire, _: &Expected) {
    let mut scene = Scene::new(wire);
    let _others = occupy(&scene, LIMIT_BYTES);
    begin_uploads(&mut scene);
    read_for(&mut scene, 2_000);
    assert_eq!(
        scene.world.closing(scene.subject.id()),
        Some(CloseMode::AfterFlush)
    );
    scene.world.disconnect(scene.subject.id());
    assert_bystander_finishes(&mut scene);
}

/// The server itself keeps the upload with the pass from finishing, so it is not closed.
pub fn held_upload(wire: Wire, _: &Expected) {
    let mut scene = Scene::new(wire);
    let _others = occupy(&scene, LIMIT_BYTES);
    let end = begin_uploads(&mut scene);
    let limit = |scene: &mut Scene, stored_bytes_max| {
        scene
            .world
            .change(TopologyChange::SetNamespace(NamespaceSpec {
                stored_bytes_max,
                ..NamespaceSpec::new("/")
            }));
    };
    limit(&mut scene, Some(0));
    scene.world.socket(scene.subject.id()).extend(end);
    read_for(&mut scene, UPLOAD_STALL_MS + 2_000);
    assert_eq!(scene.world.closing(scene.subject.id()), None);
    limit(&mut scene, None);
    assert_bystander_finishes(&mut scene);
    assert_eq!(scene.world.closing(scene.subject.id()), None);
}

/// A publisher whose messages have used up the memory sees a memory alarm, and no other client does.
pub fn backlog(wire: Wire, _: &Expected) {
    let [mut alarmed, mut scene] = [Scene::new(wire), Scene::new(wire)];
    let account = scene.world.topology().memory().clone();
    let is_blocked = |scene: &Scene| !scene.world.topology().blocked_publishers().is_empty();
    account.set_exact_limit(16 << 10);
    for _ in 0..1_000 {
        if is_blocked(&scene) {
            break;
        }
        for it in [&mut alarmed, &mut scene] {
            it.subject.produce(&mut it.world, BYSTANDER, "x");
            it.world.advance_time(10);
        }
    }
    assert!(is_blocked(&scene));
    alarmed.world.alarm(Alarms {
        memory: true,
        disk: false,
    });
    let send = |it: &mut Scene| it.subject.produce(&mut it.world, BYSTANDER, "urgent");
    assert_eq!(send(&mut scene), send(&mut alarmed));
    alarmed.world.alarm(Alarms::NONE);
    let answer = without_noise(&alarmed.subject.listen(&mut alarmed.world));
    let greet = |it: &mut Scene| {
        it.bystander.listen(&mut it.world);
        let seen = without_noise(&it.bystander.produce(&mut it.world, BYSTANDER, "free"));
        // Only one of them has had the last message, so the numbers of their deliveries differ.
        seen.replace(char::is_numeric, "")
    };
    assert_eq!(greet(&mut scene), greet(&mut alarmed));
    account.set_limit(Some(LIMIT_BYTES));
    scene.world.advance_time(1_100);
    assert!(!is_blocked(&scene));
    assert_eq!(
        without_noise(&scene.subject.listen(&mut scene.world)),
        answer
    );
}

/// STOMP does not ask the account before it begins a transaction.
#[test]
fn a_connection_that_grows_without_asking_is_closed() {
    for dialect in [StompDialect::Activemq, StompDialect::Rabbitmq] {
        let mut scene = Scene::new((Protocol::Stomp, dialect));
        let (_others, session) = (occupy(&scene, LIMIT_BYTES * 74 / 100), scene.subject.id());
        assert!((0..100).any(|number| {
            let frame = format!("BEGIN\ntransaction:{number:01000}\n\n\0");
            scene.world.send(session, frame.as_bytes());
            scene.world.closing(session).is_some()
        }));
        let seen = scene.seen();
        assert!(seen.contains("limits.memory_bytes"), "{seen}");
        scene.assert_leaves_nothing();
    }
}
