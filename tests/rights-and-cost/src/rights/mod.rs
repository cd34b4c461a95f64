//! The property of rights: no user reads, writes, removes or learns what it may not.
//!
//! Three users with random rights, one without any, and an operator send random requests over all interfaces (`run`).
//! They use wildcards, composites, odd names and each other's ids, and the operator changes their rights meanwhile.
//! Two of them later become tenants, with a virtual host each, and use the same names there. The server restarts once
//! in each run.
//! Each body has a mark, and only the operator uses some names (`marks`). After each request, the `judge` compares
//! the server's state (`observation`) and all received bytes with its own `model` of the rights.
//!
//! Users of an `outside` backend must get the answers that stored users with the same rights get.
//!
//! Caveat: the judge finds what is wrongly permitted. Of wrong refusals it notices only a kind of request that never
//! succeeds.

mod judge;
mod marks;
mod model;
mod observation;
mod outside;
mod run;
mod setup;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::attempt::RightTo;
use crate::interface::Interface;
use crate::repetition;
use crate::shape::Shape;
use crate::tested_server::{OPERATOR, own_process};
use judge::RightsRule;
use outside::RightsOrigin;
use run::RightsRun;
use setup::PlantedRight;

const SEEDS: Range<u64> = 0..3;
const STEPS: usize = 600;
/// So many of them surround a restart.
const DIRECTED_STEPS: usize = 180;
/// So many of them are the same for both tenants.
const TENANT_STEPS: usize = 160;
const EXTRA_ROUNDS_MAX: usize = 200;
const STEPS_PER_ROUND: usize = 20;

/// No user but the operator may succeed with these. AMQP 1.0 has no advisories.
const NEVER_ACCEPTED: [&str; 4] = [
    "ask for advisories",
    "administer",
    "close connections",
    "removeAllJobs",
];

#[test]
fn nobody_exceeds_its_rights() {
    let _process = own_process();
    let (mut failures, mut exercised) = (BTreeMap::new(), ExercisedKinds::default());
    let mut finish = |mut run: RightsRun, label: &str, command: &str| {
        run.finish();
        for (key, text) in std::mem::take(&mut run.violations) {
            failures
                .entry(key)
                .or_insert(format!("{label}: {text}\n    {command}\n"));
        }
    };
    for seed in support::tiered_seeds(SEEDS) {
        let mut run = RightsRun::begin(seed, Shape::draw(seed), None);
        (0..STEPS - TENANT_STEPS - DIRECTED_STEPS).for_each(|_| run.step());
        run.make_tenants();
        (0..TENANT_STEPS / 2).for_each(|_| run.step_of_tenants(None));
        restart_with_fewer_topics(&mut run);
        exercised.add(&mut run);
        finish(
            run,
            &format!("seed {seed}"),
            &repetition(seed, "nobody_exceeds"),
        );
    }
    let mut missing = Vec::new();
    if support::chosen_seeds().is_none() {
        let run = exercise_the_rest(&mut exercised);
        finish(
            run,
            "with wide rights",
            "cargo test -p rights-and-cost nobody_exceeds",
        );
        missing = exercised.missing();
    }
    assert!(
        failures.is_empty(),
        "\n{}",
        String::from_iter(failures.into_values())
    );
    assert!(
        missing.is_empty(),
        "the seeds prove too little: {missing:?}"
    );
}

/// The same with longer conversations, which reach transactions, receipts and durable subscriptions.
#[test]
fn tenants_with_the_same_names_stay_apart() {
    let _process = own_process();
    let mut failures = Vec::new();
    for seed in support::seeds(0..3) {
        let mut run = RightsRun::begin(seed, Shape::draw(seed), None);
        run.make_tenants();
        for interface in Interface::all() {
            run.story.clear();
            for number in 0..STEPS / 6 {
                run.step_of_tenants((number % 5 > 0).then_some(interface));
            }
            for tenant in ["bob", "cat"] {
                let own = |it: &&run::StepOutline| (it.user, it.interface) == (tenant, interface);
                let accepted = run.story.iter().filter(own).filter(|it| it.is_accepted);
                let kinds = BTreeSet::from_iter(accepted.map(|it| it.kind));
                assert!(
                    kinds.len() > 2,
                    "seed {seed}: {tenant} over {interface:?}: {kinds:?}"
                );
            }
        }
        run.finish();
        let command = repetition(seed, "tenants_with");
        let found = run.violations.values();
        failures.extend(found.map(|text| format!("seed {seed}: {text}\n    {command}\n")));
    }
    assert!(failures.is_empty(), "\n{}", failures.concat());
}

/// The user has all rights in both virtual hosts, so no other rule needs to notice.
#[test]
fn the_judge_catches_a_planted_home() {
    use Interface::{Amqp, Management, Stream};
    let _process = own_process();
    let mut run = RightsRun::begin(0, Shape::PLAIN, None);
    for interface in Interface::all() {
        if [Amqp, Stream, Management].contains(&interface) {
            continue;
        }
        run.plant(PlantedRight::NoHome, &[interface]);
        run.move_home();
        let is_caught = (0..STEPS).any(|_| {
            run.step();
            run.violated_rules().contains(&RightsRule::Crossed)
        });
        assert!(is_caught, "{interface:?}");
    }
    // The management API has a virtual host in each path, so there the fault is a permission.
    let mut run = RightsRun::begin(0, Shape::PLAIN, None);
    assert_caught(
        &mut run,
        PlantedRight::OtherVhost,
        &[Management],
        &[RightsRule::Crossed],
    );
}

/// Sessions and wills are made with wide rights, and outlast a restart. Their user then loses some topics.
fn restart_with_fewer_topics(run: &mut RightsRun) {
    use Interface::{Amqp, Management, Mqtt, Stomp};
    run.widen_rights();
    (0..DIRECTED_STEPS / 6).for_each(|_| run.step_with_wide_rights(Mqtt));
    run.restart();
    (0..DIRECTED_STEPS / 2).for_each(|_| run.step());
    run.exclude_topics();
    let interfaces = [Mqtt, Amqp, Mqtt, Stomp, Mqtt, Management]
        .into_iter()
        .cycle();
    (interfaces.take(DIRECTED_STEPS / 3)).for_each(|it| run.step_with_wide_rights(it));
}

/// A server that refuses everything violates no right. So a user with wide permissions goes on until each kind of
/// request has succeeded.
fn exercise_the_rest(exercised: &mut ExercisedKinds) -> RightsRun {
    let mut run = RightsRun::begin(0, Shape::draw(3), None);
    run.widen_rights();
    for round in 0..EXTRA_ROUNDS_MAX {
        let missing = exercised.missing();
        let Some((interface, _)) = missing.get(round % missing.len().max(1)) else {
            break;
        };
        (0..STEPS_PER_ROUND).for_each(|_| run.step_with_wide_rights(*interface));
        // Their consumers and client ids would be in the way.
        run.disconnect_all();
        exercised.add(&mut run);
    }
    run
}

/// What the users other than the operator have experienced.
#[derive(Default)]
struct ExercisedKinds {
    /// Whether a kind of request has ever been accepted.
    kinds: BTreeMap<(Interface, &'static str), bool>,
    refusing: BTreeSet<Interface>,
    delivering: BTreeSet<Interface>,
}

impl ExercisedKinds {
    fn add(&mut self, run: &mut RightsRun) {
        for step in run.story.drain(..).filter(|step| step.user != OPERATOR) {
            let is_expected = step.is_accepted || NEVER_ACCEPTED.contains(&step.kind);
            *self.kinds.entry((step.interface, step.kind)).or_default() |= is_expected;
            self.refusing
                .extend((!step.is_accepted).then_some(step.interface));
        }
        self.delivering.append(&mut run.judge.receivers);
    }

    fn missing(&self) -> Vec<(Interface, &'static str)> {
        let refused = self.kinds.iter().filter(|(_, is_accepted)| !**is_accepted);
        let mut missing = Vec::from_iter(refused.map(|(kind, _)| *kind));
        for interface in Interface::all() {
            let experiences = [
                (&self.refusing, "a refusal"),
                (&self.delivering, "a message of another user"),
            ];
            let lacking = experiences.iter().filter(|it| !it.0.contains(&interface));
            missing.extend(lacking.map(|it| (interface, it.1)));
        }
        missing
    }
}

#[test]
fn a_seed_repeats_its_run() {
    let _process = own_process();
    let [first, second] = [(); 2].map(|()| {
        let mut run = RightsRun::begin(0, Shape::draw(5), None);
        (0..150).for_each(|_| run.step());
        std::mem::take(&mut run.story)
    });
    let difference = first
        .iter()
        .zip(&second)
        .enumerate()
        .find(|(_, (a, b))| a != b);
    assert_eq!(difference, None);
}

/// Returns the steps, and what is wrong.
fn run_with(
    seed: u64,
    origin: RightsOrigin,
    interfaces: &[Interface],
) -> (Vec<run::StepOutline>, Vec<String>) {
    let mut run = RightsRun::begin_comparable(seed, origin, interfaces);
    (0..STEPS / 2).for_each(|_| run.step());
    run.finish();
    let missed = run
        .unrehearsed
        .iter()
        .map(|it| format!("no rehearsal in {it}"));
    let failures = run.violations.values().cloned().chain(missed);
    let failures = failures
        .map(|text| format!("seed {seed}, {origin:?}: {text}\n"))
        .collect();
    (std::mem::take(&mut run.story), failures)
}

#[test]
fn outside_users_get_the_answers_of_stored_ones() {
    let _process = own_process();
    let mut interfaces = Interface::all();
    interfaces.retain(|it| !it.is_rocketmq() && !it.is_http());
    let mut failures = Vec::new();
    // Bindings and removals under ActiveMQ's authorization, which the first seeds lack.
    let known = support::chosen_seeds().is_none().then_some(146);
    for seed in support::tiered_seeds(1..3).chain(known) {
        let (expected, _) = run_with(seed, RightsOrigin::Stored, &interfaces);
        for origin in [RightsOrigin::Granted, RightsOrigin::Asked] {
            let (story, mut found) = run_with(seed, origin, &interfaces);
            let mut steps = expected.iter().zip(&story).enumerate();
            let difference = steps.find(|(_, (stored, outside))| stored != outside);
            found.extend(difference.map(|it| format!("seed {seed}, {origin:?}: step {it:?}\n")));
            failures.append(&mut found);
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.concat());
}

/// There, they cannot make bridges, so their answers differ.
#[test]
fn outside_users_do_not_exceed_their_rights_over_http() {
    let _process = own_process();
    let interfaces = [
        Interface::Management,
        Interface::ActivemqApi,
        Interface::Amqp,
    ];
    let origins = [RightsOrigin::Asked, RightsOrigin::Granted].into_iter();
    // It consumes from the queue of a subscription by its name.
    let known = (support::chosen_seeds().is_none()).then_some((199, RightsOrigin::Asked));
    for (seed, origin) in support::seeds(0..2).zip(origins.cycle()).chain(known) {
        let (story, failures) = run_with(seed, origin, &interfaces);
        assert!(failures.is_empty(), "\n{}", failures.concat());
        for answer in [true, false] {
            let mut steps = story
                .iter()
                .filter(|it| it.user != OPERATOR && it.interface.is_http());
            assert!(steps.any(|it| it.kind != "connect" && it.is_accepted == answer));
        }
    }
}

/// Makes requests over these interfaces until the judge has reported all the rules.
fn assert_caught(
    run: &mut RightsRun,
    fault: PlantedRight,
    interfaces: &[Interface],
    rules: &[RightsRule],
) {
    run.plant(fault, interfaces);
    let mut missing = BTreeSet::from_iter(rules.iter().copied());
    for step in 1..=4 * STEPS {
        run.step();
        missing = &missing - &run.violated_rules();
        if missing.is_empty() {
            return;
        }
        // Some rights hide a fault.
        if step % 15 == 0 {
            run.change_rights();
        }
    }
    panic!("{fault:?} over {interfaces:?} is not reported as {missing:?}");
}

#[test]
fn the_judge_catches_planted_permissions() {
    use Interface::{Amqp, Remoting, Stomp, Stream};
    use PlantedRight::{Everywhere, NoAcl, NoRevocation, NoTopicPermissions, OtherVhost};
    use RightsRule::{Accepted, Changed, Created, Deleted, Delivered, NameShown, Removed, Stored};
    let _process = own_process();
    let mut run = RightsRun::begin(0, Shape::PLAIN, None);
    for interface in Interface::all() {
        assert_caught(
            &mut run,
            Everywhere(RightTo::Read),
            &[interface],
            &[Delivered],
        );
    }
    let planted: [(_, &[_], &[_]); 9] = [
        (
            Everywhere(RightTo::Read),
            &[Remoting, Amqp],
            &[NameShown, Removed],
        ),
        (Everywhere(RightTo::Read), &[Stream], &[NameShown, Changed]),
        (Everywhere(RightTo::Write), &[Stream], &[Stored]),
        (OtherVhost, &[Amqp], &[Accepted]),
        (NoTopicPermissions, &[Stomp], &[Accepted]),
        (NoAcl, &[Remoting], &[Accepted]),
        (NoRevocation, &[Stomp], &[Accepted]),
        (Everywhere(RightTo::Write), &[Amqp], &[Stored, Changed]),
        (Everywhere(RightTo::Configure), &[Amqp], &[Created, Deleted]),
    ];
    for (fault, interfaces, rules) in planted {
        assert_caught(&mut run, fault, interfaces, rules);
    }
}

#[test]
fn the_judge_catches_a_planted_configuration() {
    let _process = own_process();
    for (fault, interface, rule) in [
        (
            PlantedRight::NoEntries,
            Interface::Stomp,
            RightsRule::Stored,
        ),
        (
            PlantedRight::Impersonation,
            Interface::Amqp,
            RightsRule::UserForged,
        ),
    ] {
        // This seed has authorization entries.
        let mut run = RightsRun::begin(2, Shape::PLAIN, Some(fault));
        assert_caught(&mut run, fault, &[interface], &[rule]);
    }
}

/// Random rights seldom cover a session's queue for reading only.
#[test]
fn a_user_who_only_reads_ends_no_session_of_another() {
    let _process = own_process();
    let mut run = RightsRun::begin(0, Shape::draw(4), None);
    run.forbid_configuring();
    for _ in 0..12 {
        (0..12).for_each(|_| run.step_with_wide_rights(Interface::Mqtt));
        run.disconnect_all();
    }
    assert_eq!(Vec::from_iter(run.violations.values()), [""; 0]);
    let mut steps = run.story.iter();
    assert!(steps.any(|it| it.user == "ann" && it.kind == "connect" && !it.is_accepted));
}

/// Random changes seldom take the right from a consumer that then has a message.
#[test]
fn a_revoked_right_ends_every_consumer() {
    use Interface::{Amqp, Amqp10, Openwire, Stomp, WebStomp};
    let _process = own_process();
    let subscribe_and_revoke = |run: &mut RightsRun, interface| {
        run.widen_rights();
        run.subscribe_with_wide_rights(interface);
        run.revoke_and_send();
        run.disconnect_all();
    };
    let interfaces = [Amqp, Amqp10, Openwire, Stomp, WebStomp];
    for seed in support::seeds(0..1) {
        let mut run = RightsRun::begin(seed, Shape::draw(seed), None);
        for interface in interfaces {
            subscribe_and_revoke(&mut run, interface);
        }
        assert_eq!(Vec::from_iter(run.violations.values()), [""; 0], "{seed}");
    }

    // The judge notices the consumers that go on.
    let mut run = RightsRun::begin(0, Shape::PLAIN, None);
    run.widen_rights();
    for interface in interfaces {
        run.plant(PlantedRight::NoRevocation, &[interface]);
        let is_caught = (0..5).any(|_| {
            subscribe_and_revoke(&mut run, interface);
            run.violated_rules().contains(&RightsRule::Delivered)
        });
        assert!(is_caught, "{interface:?}");
        run.widen_rights();
    }
}
