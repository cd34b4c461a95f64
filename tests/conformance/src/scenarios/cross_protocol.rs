//! Cases in which clients of different protocols exchange messages.

use crate::case::{Case, CaseKind, Program, ProgramLanguage, ServerSetup};

/// Each of them sends and receives.
const CLIENT_FAMILIES: &[&str] = &["pika", "amqp", "jms", "rocketmq"];

/// JMS clients use queues that an AMQP client declared with options.
pub fn declared_queues(cases: &mut Vec<Case>) {
    for set in ["openwire-5.15", "openwire-5.18"] {
        let programs = [
            (ProgramLanguage::Python, "declared_queues", ""),
            (ProgramLanguage::Java, "openwire.DeclaredQueues", set),
        ];
        let programs = programs.map(|(language, program, set)| Program {
            language,
            program,
            set,
            arguments: Vec::new(),
        });
        let label = format!("declared queues {set}");
        cases.push(Case::new(label, CaseKind::Program(programs.into())));
    }
}

/// Sends from each client family to each other one: by queue (one shared name), by topic (a routing
/// key of `amq.topic`) and by RocketMQ topic (an exchange of that name). RocketMQ has no queues; a
/// binding that an AMQP program creates connects it to the others.
pub fn matrix(cases: &mut Vec<Case>) {
    for &sender in CLIENT_FAMILIES {
        for &receiver in CLIENT_FAMILIES {
            let kinds: &[&str] = match (sender, receiver) {
                ("rocketmq", _) | (_, "rocketmq") => &["rocketmq-topic"],
                _ => &["queue", "topic"],
            };
            for kind in kinds {
                let versions: &[(&str, &str)] = if sender == "rocketmq" || receiver == "rocketmq" {
                    &[
                        ("openwire-5.15", "rocketmq-4.9"),
                        ("openwire-5.18", "rocketmq-5.3"),
                    ]
                } else if sender == "jms" || receiver == "jms" {
                    &[("openwire-5.15", ""), ("openwire-5.18", "")]
                } else {
                    &[("", "")]
                };
                for (openwire, rocketmq) in versions {
                    let set = |world: &str| match world {
                        "jms" => *openwire,
                        "rocketmq" => *rocketmq,
                        "amqp" => "amqp-5",
                        _ => "",
                    };
                    let label =
                        format!("matrix {kind} {sender} to {receiver} {openwire} {rocketmq}");
                    let mut programs = Vec::new();
                    let mut add = |world, role| {
                        programs.push(part(world, set(world), role, kind, sender, receiver))
                    };
                    // RocketMQ's receiver creates its topic itself.
                    if receiver == "rocketmq" {
                        add(receiver, "receive");
                        if sender != receiver {
                            add("pika", "bind");
                        }
                    } else {
                        if sender == "rocketmq" {
                            add(sender, "create");
                            add("pika", "bind");
                        }
                        add(receiver, "receive");
                    }
                    add(sender, "send");
                    cases.push(Case::new(label.trim_end(), CaseKind::Program(programs)));
                }
            }
        }
    }
}

/// A conversation of all three protocols, after which the server's own numbers must agree with it.
pub fn counters(cases: &mut Vec<Case>) {
    let rocketmq = part(
        "rocketmq",
        "rocketmq-5.3",
        "receive",
        "rocketmq-topic",
        "pika",
        "rocketmq",
    );
    let counters = Program {
        language: ProgramLanguage::Python,
        program: "counters",
        set: "",
        arguments: Vec::new(),
    };
    let programs = vec![
        rocketmq,
        part("jms", "openwire-5.18", "receive", "queue", "pika", "jms"),
        counters,
    ];
    cases.push(Case {
        setup: ServerSetup::Asked,
        ..Case::new("counters", CaseKind::Program(programs))
    });
}

fn part(
    world: &str,
    set: &'static str,
    role: &str,
    kind: &str,
    sender: &str,
    receiver: &str,
) -> Program {
    let (language, program) = match world {
        "pika" => (ProgramLanguage::Python, "matrix"),
        "amqp" => (ProgramLanguage::Java, "matrix.Amqp"),
        "jms" => (ProgramLanguage::Java, "matrix.Jms"),
        _ => (ProgramLanguage::Java, "matrix.RocketMq"),
    };
    let arguments = vec![
        format!("role={role}"),
        format!("kind={kind}"),
        format!("sender={sender}"),
        format!("receiver={receiver}"),
    ];
    Program {
        language,
        program,
        set,
        arguments,
    }
}
