//! Many delayed messages that are due at once.

use super::script_world::ScriptWorld;

#[test]
fn a_step_frees_some_of_them() {
    let mut world = ScriptWorld::new();
    world.perform("queue jobs returned-first delay-returns=all min-delay=1s");
    world.perform("fill jobs 2500");
    world.perform("consume jobs c1");
    world.take_lines();
    world.perform("settle c1 all release");
    world.perform("cancel c1");
    world.world.tick(1000);
    world.take_lines();
    for (ready, delayed) in [(1024, " delayed=1476"), (2048, " delayed=452"), (2500, "")] {
        world.perform("status jobs");
        let expected = format!("status ready={ready} unsettled=0 consumers=0{delayed}\n");
        assert_eq!(world.take_lines(), expected);
    }
}
