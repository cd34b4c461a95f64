//! What can happen to any connection, played against every protocol.
//!
//! Each of the [`EVENTS`] gets a new [`Scene`] for each protocol and dialect. The functions here assert what all
//! protocols have in common, and [`expected`] has a row with the differences of each. A new protocol does not compile
//! without its row and its client.

mod clients;
mod crowds;
mod expected;
mod memory;
mod rates;
mod scene;
mod tenants;

use std::thread;

use broker::topology::{NamespaceSpec, TopologyChange, UserSpec};
use gateway::access::{AskedRight, RightsDecision};
use gateway::frontend::{Alarms, Protocol, StompDialect};
use testbed::harness_backend::{BackendPace, HarnessBackend, TTL_MS};

use expected::{DuringAlarm, Expected, Revocation};
use scene::{BYSTANDER, SUBJECT, Scene, Wire, round_trip, without_noise};

type Play = fn(Wire, &Expected);

const EVENTS: [(&str, Play); 26] = [
    ("deleted user", deleted_user),
    ("disabled user", disabled_user),
    ("deleted virtual host", deleted_vhost),
    ("revoked permission", revoked_permission),
    ("permission that a backend revokes", revoked_by_backend),
    ("expired grants", expired_grants),
    ("operator's disconnect", forced_close),
    ("lost socket", lost_socket),
    ("alarm", alarm),
    ("full virtual host", tenants::full_vhost),
    ("another full virtual host", tenants::full_neighbour),
    ("publish rate", rates::shared_rate),
    ("publish rate in bytes", rates::bytes_of_a_user),
    ("publish rate of 0", rates::stopped),
    ("shortage of memory", memory::shortage),
    ("uploads in line", memory::uploads_in_line),
    ("stalled upload", memory::stalled_upload),
    ("upload of a full virtual host", memory::held_upload),
    ("backlog without memory", memory::backlog),
    ("silence before login", silence_before_login),
    ("silence after login", silence_after_login),
    ("skip of the clock", clock_skip),
    ("stop", stop),
    ("burst to many queues", crowds::burst),
    ("deleted user with many connections", crowds::evicted_crowd),
    (
        "revoked permission of many connections",
        crowds::revoked_crowd,
    ),
];

const HOUR_MS: u64 = 3_600_000;

#[test]
fn every_protocol_handles_every_event() {
    let wires = Protocol::ALL.map(|protocol| (protocol, StompDialect::Activemq));
    let mut failed = Vec::new();
    for wire in wires
        .into_iter()
        .chain([(Protocol::Stomp, StompDialect::Rabbitmq)])
    {
        let row = expected::row(wire);
        for (event, play) in EVENTS {
            // A panic prints the name of its thread.
            let name = format!("{}: {event}", row.name);
            let case = thread::Builder::new().name(name.clone());
            if case.spawn(move || play(wire, row)).unwrap().join().is_err() {
                failed.push(name);
            }
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
}

fn deleted_user(wire: Wire, row: &Expected) {
    let (mut scene, name) = (Scene::new(wire), SUBJECT.into());
    scene.world.change(TopologyChange::DeleteUser { name });
    scene.assert_closed(row.deleted_user, row.close_mode);
    scene.assert_message_returns();
}

fn disabled_user(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    scene.world.change(TopologyChange::SetUser(UserSpec {
        is_disabled: true,
        ..UserSpec::created(SUBJECT)
    }));
    scene.assert_closed(row.disabled_user, row.close_mode);
    scene.assert_message_returns();
}

fn deleted_vhost(wire: Wire, row: &Expected) {
    let vhost = if row.deleted_vhost.is_some() {
        "v"
    } else {
        "/"
    };
    let mut scene = Scene::prepared(wire, vhost, |world| {
        world.change(TopologyChange::SetNamespace(NamespaceSpec::new("v")));
    });
    let (stranger, name) = (scene.dial(), "v".into());
    scene.world.change(TopologyChange::DeleteNamespace { name });
    assert_eq!(scene.world.closing(stranger), None);
    match row.deleted_vhost {
        Some(notice) => scene.assert_closed(notice, row.close_mode),
        None => round_trip(&mut scene.world, &mut *scene.subject, SUBJECT, "elsewhere"),
    }
}

fn revoked_permission(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    // A change that keeps the right ends nothing.
    scene::permit_reading(&mut scene.world, ".+");
    assert_eq!(scene.seen(), "");
    scene::permit_reading(&mut scene.world, "");
    scene.bystander.produce(&mut scene.world, SUBJECT, "later");
    match row.revocation {
        Revocation::EndsConsumer(notice) => {
            assert_eq!(scene.subject.poll(&mut scene.world), notice)
        }
        Revocation::Closes(notice) => {
            scene.assert_closed(notice, row.close_mode);
            return scene.assert_message_returns();
        }
    }
    assert_eq!(scene.world.closing(scene.subject.id()), None);
    scene.assert_leaves_nothing();
    scene.assert_message_returns();
}

/// A backend is asked again when its decisions expire. Without an answer, the consumer goes on.
fn revoked_by_backend(wire: Wire, row: &Expected) {
    if row.expired_grants.is_none() {
        return;
    }
    let mut scene = Scene::prepared(wire, "/", |world| {
        let mut backend = HarnessBackend::asked(BackendPace::Late);
        backend.proves_users = false;
        world.set_backend(Some(backend));
    });
    let mut decide = |decide: fn(&AskedRight) -> RightsDecision| {
        scene.world.backend().decide = decide;
        scene.world.backend().asked.take();
        let mut seen = Vec::new();
        for _ in 0..=TTL_MS / 1_000 {
            scene.bystander.keep_alive(&mut scene.world);
            seen.push(without_noise(&scene.subject.keep_alive(&mut scene.world)));
            scene.world.advance_time(1_000);
            seen.push(scene.seen());
        }
        (seen.concat(), scene.world.backend().asked.take().len())
    };
    let (seen, questions) = decide(|_| RightsDecision::allow(TTL_MS));
    assert!(
        seen.is_empty() && (1..=5).contains(&questions),
        "{seen} {questions}"
    );
    assert_eq!(decide(|_| RightsDecision::FAILED).0, "");
    let (seen, _) = decide(|right| match right {
        AskedRight::Vhost => RightsDecision::allow(TTL_MS),
        _ => RightsDecision::deny(TTL_MS),
    });
    let (Revocation::EndsConsumer(notice) | Revocation::Closes(notice)) = row.revocation;
    assert_eq!(seen, notice);
    scene.assert_leaves_nothing();
    scene.assert_message_returns();
}

/// A token expires by the system's clock, so a skip counts for it.
fn expired_grants(wire: Wire, row: &Expected) {
    let Some(notice) = row.expired_grants else {
        return;
    };
    let mut scene = Scene::prepared(wire, "/", |world| {
        let mut backend = HarnessBackend::asked(BackendPace::AtOnce);
        backend.proves_users = false;
        backend.expires = Some(world.now().plus(HOUR_MS));
        world.set_backend(Some(backend));
    });
    scene.world.set_clock_forward(HOUR_MS - 1);
    assert_eq!(scene.seen(), "");
    scene.world.advance_time(1);
    scene.assert_closed(notice, row.close_mode);
    scene.assert_message_returns();
}

fn forced_close(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    scene.world.force_close(scene.subject.id(), "go away");
    scene.assert_closed(row.forced_close, row.close_mode);
    scene.assert_message_returns();
}

fn lost_socket(wire: Wire, _: &Expected) {
    let mut scene = Scene::new(wire);
    scene.assert_leaves_nothing();
    scene.assert_message_returns();
}

fn alarm(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    let Scene {
        world,
        subject,
        bystander,
        ..
    } = &mut scene;
    world.alarm(Alarms {
        memory: true,
        disk: false,
    });
    let answer = subject.produce(world, BYSTANDER, "urgent");
    let arrives_during = bystander.poll(world).contains("urgent");
    // A client that the server does not read must not time out.
    for _ in 0..row.silence_s {
        world.advance_time(2_000);
        assert_eq!(without_noise(&subject.keep_alive(world)), "");
        assert_eq!(without_noise(&bystander.keep_alive(world)), "");
    }
    world.alarm(Alarms::NONE);
    let late_answer = without_noise(&subject.listen(world));
    let arrives_after = bystander.poll(world).contains("urgent");
    let expected = match row.alarm {
        DuringAlarm::Waits { notice, confirm } => (notice, false, confirm, true),
        DuringAlarm::UsesCredit(confirm) => (confirm, true, "", false),
        DuringAlarm::IsRefused(refusal) => (refusal, false, "", false),
    };
    assert_eq!(
        (&*answer, arrives_during, &*late_answer, arrives_after),
        expected
    );
    round_trip(world, &mut **subject, SUBJECT, "calm");
    scene.assert_bystander_untouched();
}

fn silence_before_login(wire: Wire, row: &Expected) {
    for skipped_ms in [0, HOUR_MS] {
        let mut scene = Scene::new(wire);
        let stranger = scene.dial();
        scene.world.set_clock_forward(skipped_ms);
        assert_eq!(scene.seconds_until_closed(stranger), row.login_s);
        scene.hang_up(stranger);
        scene.assert_bystander_untouched();
    }
}

fn silence_after_login(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    scene.assert_times_out(row.silence, row.silence_s);
    scene.assert_message_returns();
}

/// A skip neither shortens nor lengthens a time-out, whether it comes before the login or after it.
fn clock_skip(wire: Wire, row: &Expected) {
    let mut scene = Scene::prepared(wire, "/", |world| world.set_clock_forward(HOUR_MS));
    scene.world.set_clock_forward(HOUR_MS);
    scene.assert_times_out(row.silence, row.silence_s);
    scene.assert_message_returns();
}

/// The server itself closes the sockets that the front ends leave open.
fn stop(wire: Wire, row: &Expected) {
    let mut scene = Scene::new(wire);
    scene.world.stop();
    assert_eq!(scene.seen(), row.stop);
    assert_eq!(
        without_noise(&scene.bystander.listen(&mut scene.world)),
        row.stop
    );
    scene.hang_up(scene.subject.id());
    scene.hang_up(scene.bystander.id());
    assert_eq!(scene::load(&scene.world), (0, 0));
    scene.world.crash(scene::frontends());
    scene.assert_message_returns();
}
