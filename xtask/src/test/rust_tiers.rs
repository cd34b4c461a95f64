//! Assigns the Rust tests to the tiers. A test is part of `cargo xtask test`, unless it is listed here.

use conformance::tier::Tier::{self, All, Ci, Short};

const SIMULATOR: &str = "-p simulator --lib";
/// Its tests start whole servers.
pub const OPERATOR: &str = "-p troika --test=operator";
const PROPERTIES: &str = "-p rights-and-cost --lib";

/// A program, the beginning of its tests' names, and their lowest tier. The first row that matches a test counts.
#[rustfmt::skip]
const TIERS: &[(&str, &str, Tier)] = &[
    // These repeat a simulation or a property of CI, to test its judge or its determinism.
    (SIMULATOR, "a_seed_is_deterministic", All),
    (SIMULATOR, "a_change_of_the_lead_that_loses_or_repeats_is_detected", All),
    (SIMULATOR, "bridges::planted_faults_are_detected", All),
    (SIMULATOR, "cluster::reattaching::each_omitted_rule_is_detected", All),
    (SIMULATOR, "cluster::tests::a_seed_is_deterministic", All),
    (PROPERTIES, "rights::a_seed_repeats_its_run", All),
    (PROPERTIES, "rights::the_judge_catches_", All),
    // Each run of `nobody_exceeds_its_rights` has a short part of this.
    (PROPERTIES, "rights::tenants_with_the_same_names", All),
    // Of the other properties, CI has one of each kind.
    (PROPERTIES, "cost::products_of_limits", Ci),
    (PROPERTIES, "cost::", All),
    (PROPERTIES, "rights::outside_users_get_the_answers", All),
    (PROPERTIES, "ways::clients_see_the_same_at_changing_nodes", Ci),
    (PROPERTIES, "ways::", All),
    (PROPERTIES, "", Ci),
    // Of the simulations, a newcomer runs the seeds that have found a fault, and the data of all releases.
    (SIMULATOR, "regression_seeds", Short),
    (SIMULATOR, "bridges::regression_seeds", Short),
    (SIMULATOR, "cluster::reattaching::regression_seeds", Short),
    (SIMULATOR, "cluster::tests::regression_seeds", Short),
    (SIMULATOR, "frontends::regression_seeds", Short),
    (SIMULATOR, "fixture::", Short),
    (SIMULATOR, "", Ci),
    // CI opens a node of each release, and the oldest and the newest cluster and pair.
    (OPERATOR, "released_members::a_cluster_of_7cabbc064", Ci),
    (OPERATOR, "released_members::a_pair_of_7cabbc064", Ci),
    (OPERATOR, "released_members::a_cluster_of_", All),
    (OPERATOR, "released_members::a_pair_of_", All),
    (OPERATOR, "released_members::each_cluster_and_pair", All),
    // These take 5 to 40 s of processor time. CI has cheaper tests of each subject.
    (OPERATOR, "cluster::the_demo_of_two_sites", All),
    (OPERATOR, "damage::a_lagging_member", All),
    (OPERATOR, "damage::members_that_all_start", All),
    (OPERATOR, "fleets::a_fleet_repeats", All),
    (OPERATOR, "forced_cleaning::the_leader_makes_room", All),
    (OPERATOR, "formation::a_list_in_any_order", All),
    (OPERATOR, "formation::pods_join", All),
    (OPERATOR, "forwarding::a_request_ends", All),
    (OPERATOR, "forwarding::a_timeline", All),
    (OPERATOR, "forwarding::sessions::a_session_holds", All),
    (OPERATOR, "forwarding::sessions::the_memory", All),
    (OPERATOR, "grpc::layouts::a_cluster_of_three", All),
    (OPERATOR, "grpc::layouts::clients_that_read_nothing", All),
    (OPERATOR, "grpc::layouts::two_masters_with_slaves", All),
    (OPERATOR, "member_backup::any_member", All),
    (OPERATOR, "memory::stored_objects::", All),
    (OPERATOR, "migration::evidence::", All),
    (OPERATOR, "migration::one_vhost::", All),
    (OPERATOR, "migration::second_broker::", All),
    (OPERATOR, "migration::sharing::", All),
    (OPERATOR, "migration::stored_forms::", All),
    (OPERATOR, "rabbitmq_server::nodes_join", All),
    (OPERATOR, "second_site::a_planned_take_over", All),
    (OPERATOR, "second_site::a_site_that_starts", All),
    (OPERATOR, "second_site::a_stopped_learner", All),
    (OPERATOR, "shared_settings::settings_change", All),
    (OPERATOR, "topology::ten_thousand_queues", All),
    (OPERATOR, "", Ci),
    ("-p recovery --test=it", "property::", Ci),
];

fn rows(program: &str) -> impl Iterator<Item = (&'static str, Tier)> {
    let own = TIERS.iter().filter(move |(name, ..)| *name == program);
    own.map(|(_, start, tier)| (*start, *tier))
}

fn of_test(program: &str, test: &str) -> Tier {
    let found = rows(program).find(|(start, _)| test.starts_with(start));
    found.map_or(Short, |(_, tier)| tier)
}

/// The lowest tier that must build a program.
pub fn of_program(program: &str) -> Tier {
    rows(program).fold(of_test(program, ""), |lowest, (_, tier)| lowest.min(tier))
}

/// Gives all tests of a program their tiers. A row without a test is an error, so that a rename is noticed.
pub fn assign(program: &str, tests: Vec<String>) -> Result<Vec<(Tier, String)>, String> {
    match rows(program).find(|(start, _)| !tests.iter().any(|test| test.starts_with(start))) {
        Some((start, _)) => Err(format!(
            "{} lists \"{start}\", which {program} lacks",
            file!()
        )),
        None => Ok(tests
            .into_iter()
            .map(|test| (of_test(program, &test), test))
            .collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::selection::CargoTarget;
    use super::*;

    #[test]
    fn each_row_needs_its_program_and_a_test() {
        let targets = CargoTarget::all().unwrap();
        for (program, ..) in TIERS {
            assert!(targets.iter().any(|it| it.name() == *program), "{program}");
            assert!(assign(program, Vec::new()).is_err());
        }
    }

    #[test]
    fn a_program_is_built_for_the_lowest_tier_of_its_tests() {
        let programs = [
            "-p troika --test=operator",
            "-p simulator --lib",
            "-p mqtt --lib",
        ];
        assert_eq!(programs.map(of_program), [Ci, Short, Short]);
    }
}
