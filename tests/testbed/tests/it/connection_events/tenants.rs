//! A virtual host reaches its limit of stored bytes.

use broker::id::NamespaceId;
use broker::limits_met::Limit;
use broker::topology::{NamespaceSpec, TopologyChange};
use gateway::frontend::{Alarms, Protocol, StompDialect};
use testbed::harness::GatewayHarness;

use super::expected::{DuringAlarm, Expected};
use super::scene::{self, BYSTANDER, SUBJECT, Scene, Wire, round_trip, without_noise};

const REFUSED: &str = "ServiceNotAvailable \"service not available now: \
                       the virtual host has reached max-stored-bytes\"";

fn limit(world: &mut GatewayHarness, vhost: &str, bytes: u64) {
    world.change(TopologyChange::SetNamespace(NamespaceSpec {
        stored_bytes_max: Some(bytes),
        ..NamespaceSpec::new(vhost)
    }));
}

/// For the time of a block and the time after it: what the publisher sees, and whether its message arrives.
fn blocked_send(
    scene: &mut Scene,
    row: &Expected,
    end: fn(&mut GatewayHarness),
) -> [(String, bool); 2] {
    let Scene {
        world,
        subject,
        bystander,
        ..
    } = scene;
    let answer = subject.produce(world, BYSTANDER, "urgent");
    // Another virtual host that becomes free releases nobody here.
    limit(world, "v", 0);
    limit(world, "v", 1);
    let during = (answer, bystander.poll(world).contains("urgent"));
    for _ in 0..row.silence_s {
        world.advance_time(2_000);
        assert_eq!(without_noise(&subject.keep_alive(world)), "");
        assert_eq!(without_noise(&bystander.keep_alive(world)), "");
    }
    end(world);
    let answer = without_noise(&subject.listen(world));
    [during, (answer, bystander.poll(world).contains("urgent"))]
}

/// The limit acts like the disk alarm, but a refusal names it, and a new publisher of a stream waits.
pub fn full_vhost(wire: Wire, row: &Expected) {
    let large = "x".repeat(3_000);
    let [mut alarmed, mut scene] = [u64::MAX, 3_000].map(|bytes| {
        let mut scene = Scene::new(wire);
        limit(&mut scene.world, "/", bytes);
        assert!(!scene.world.topology().is_full(NamespaceId::DEFAULT));
        // The consumer gets the message that fills the virtual host.
        scene.subject.produce(&mut scene.world, BYSTANDER, &large);
        assert_ne!(scene.bystander.poll(&mut scene.world), "");
        scene
    });
    let (is_stream, is_refused) = (wire.0 == Protocol::Stream, wire.0 == Protocol::Rocketmq);
    alarmed.world.alarm(Alarms {
        memory: is_stream,
        disk: !is_stream,
    });
    let mut expected = blocked_send(&mut alarmed, row, |world| world.alarm(Alarms::NONE));
    if is_refused {
        expected[0].0 = REFUSED.to_owned();
    }

    let met = scene.world.topology().limits_met().report();
    let met = Vec::from_iter(
        met.iter()
            .map(|it| (it.limit, it.times, it.party.namespace)),
    );
    assert_eq!(met, [(Limit::STORED_BYTES, 1, Some(NamespaceId::DEFAULT))]);
    let seen = blocked_send(&mut scene, row, |world| limit(world, "/", 1 << 20));
    assert_eq!(seen, expected);
    assert_eq!(seen[0].1, matches!(row.alarm, DuringAlarm::UsesCredit(_)));
    round_trip(&mut scene.world, &mut *scene.subject, SUBJECT, "calm");
    scene.assert_bystander_untouched();

    limit(&mut scene.world, "/", 3_000);
    scene.world.crash(scene::frontends());
    assert!(scene.world.topology().is_full(NamespaceId::DEFAULT));
}

pub fn full_neighbour(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    limit(&mut scene.world, "v", 0);
    round_trip(&mut scene.world, &mut *scene.subject, SUBJECT, "free");
    if row.deleted_vhost.is_none() {
        return;
    }
    // The clients of this protocol choose their virtual hosts.
    let mut scene = Scene::prepared(wire, "v", |world| limit(world, "v", 1));
    let seen = scene.subject.produce(&mut scene.world, SUBJECT, "urgent");
    let has_credit = matches!(row.alarm, DuringAlarm::UsesCredit(_));
    assert_eq!(seen.contains("urgent"), has_credit, "{seen}");
    scene.assert_bystander_untouched();
    limit(&mut scene.world, "v", 1 << 20);
    limit(&mut scene.world, "/", 1);
    scene.seen();
    round_trip(&mut scene.world, &mut *scene.subject, SUBJECT, "free");
}

#[test]
fn a_send_to_a_full_virtual_host_counts_for_its_user() {
    for protocol in [Protocol::Rocketmq, Protocol::Stream] {
        let mut scene = Scene::new((protocol, StompDialect::default()));
        limit(&mut scene.world, "/", 0);
        scene.subject.produce(&mut scene.world, BYSTANDER, "late");
        let met = scene.world.topology().limits_met().report();
        let met = met.iter().map(|it| {
            let user = it.party.user.as_deref();
            (it.limit, it.times, user, it.party.namespace)
        });
        let own = Some(NamespaceId::DEFAULT);
        assert_eq!(
            Vec::from_iter(met),
            [(Limit::STORED_BYTES, 2, Some(SUBJECT), own)],
            "{protocol:?}"
        );
    }
}
