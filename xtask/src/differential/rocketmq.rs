//! `cargo xtask differential rocketmq`: runs the same programs with Apache RocketMQ and with Troika, and compares
//! the outcome of each step.

use std::path::Path;
use std::thread;

use conformance::program::{ProgramEvent, ProgramLaunch};
use conformance::scenarios::compared_rocketmq::{GROUPS, RocketmqGroup, RocketmqProgram, label};

use super::outcomes::{self, StepOutcomes, StepTotals};
use crate::peers::brokers::rocketmq_compared::{ComparedRocketmq, apache_jars};
use crate::peers::brokers::{ComparedBroker, troika_binary};

/// `only` chooses the programs that have it in their name, or in that of their group.
pub fn run(only: &str, troika: Option<&Path>) -> Result<(), String> {
    let known = outcomes::known_differences(outcomes::ROCKETMQ)?;
    let troika = troika_binary(troika)?;
    let mut totals = StepTotals::new(outcomes::ROCKETMQ);
    for group in GROUPS {
        let mut programs = group.programs.to_vec();
        programs.retain(|program| group.name.contains(only) || label(program).contains(only));
        if programs.is_empty() {
            continue;
        }
        for (language, _, set, _) in &programs {
            let needs = language.prerequisites(set);
            needs.iter().try_for_each(|it| it.installed().map(drop))?;
        }
        println!("{}, with RocketMQ {}", group.name, group.apache);
        let jars = apache_jars(group.apache)?;
        let paths = [troika.as_path(), &jars];
        // A broker ends with the thread that has started it.
        let (theirs, ours) = thread::scope(|scope| {
            let theirs =
                scope.spawn(|| play_all(ComparedBroker::RocketMq, group, &programs, paths));
            let ours = play_all(ComparedBroker::Troika, group, &programs, paths);
            (theirs.join().expect("it does not panic"), ours)
        });
        for (program, (theirs, ours)) in programs.iter().zip(theirs?.into_iter().zip(ours?)) {
            let shown = totals.compare(&label(program), &theirs, &ours, &known);
            print!("{shown}");
        }
    }
    totals.verdict().map(|line| println!("{line}"))
}

fn play_all(
    kind: ComparedBroker,
    group: &RocketmqGroup,
    programs: &[RocketmqProgram],
    [troika, jars]: [&Path; 2],
) -> Result<Vec<StepOutcomes>, String> {
    let mut broker = ComparedRocketmq::start(kind, group, troika)?;
    let play = |program| play(&mut broker, program, jars);
    programs.iter().map(play).collect()
}

fn play(
    broker: &mut ComparedRocketmq,
    &(language, program, set, arguments): &RocketmqProgram,
    jars: &Path,
) -> Result<StepOutcomes, String> {
    let mut arguments: Vec<_> = arguments.iter().map(ToString::to_string).collect();
    arguments.push(format!("apache={}", jars.display()));
    let launch = ProgramLaunch {
        language,
        program,
        set,
        arguments,
        ports: broker.ports,
        standby: None,
        network: None,
        run: "",
        dir: broker.dir(),
    };
    let mut running = launch.start()?;
    let mut outcomes = StepOutcomes::default();
    loop {
        match running.next_event() {
            ProgramEvent::Line(line) if line == "KILL ME" => {
                broker.kill_and_restart()?;
                running.send_line("RESTARTED");
            }
            ProgramEvent::Line(line) => outcomes.read(&line),
            ProgramEvent::Ended { passed } => {
                let failure = || format!("{}\nthe broker said{}", running.tail(), broker.output());
                outcomes.failure = (!passed).then(failure);
                return Ok(outcomes);
            }
        }
    }
}
