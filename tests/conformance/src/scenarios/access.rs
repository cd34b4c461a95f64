//! Clients on another machine than the server, with and without required credentials.

use crate::case::{Case, CaseKind, ClientLocation, Program, ProgramLanguage};
use crate::tier::Tier;

/// A configuration with one user for all protocols.
const ANN: &str = r#"
[[users]]
name = "ann"
password = "sesame"
secret_key = "signing secret"
"#;

/// A configuration without users, which allows anonymous access.
const NO_USERS: &str = r#"
[access]
anonymous_networks = ["10.77.0.0/24"]
"#;

/// An administrator for RocketMQ's tools. Every client needs credentials.
pub const OPERATOR: &str = r#"
[[users]]
name = "operator"
secret_key = "operator-secret"
tags = ["administrator"]
"#;

/// RocketMQ's tools manage users and their permissions, and export topics and groups.
fn rocketmq_tools(cases: &mut Vec<Case>) {
    for (program, set, settings, tier) in [
        ("rocketmq.PlainAcl", "rocketmq-4.9", OPERATOR, Tier::Ci),
        ("rocketmq.Acl", "rocketmq-5.3", OPERATOR, Tier::Ci),
        ("rocketmq.Acl", "rocketmq-5.5", OPERATOR, Tier::Long),
        ("rocketmq.Metadata", "rocketmq-4.9", "", Tier::Long),
        ("rocketmq.Metadata", "rocketmq-5.5", "", Tier::Ci),
    ] {
        let programs = vec![Program {
            language: ProgramLanguage::Java,
            program,
            set,
            arguments: Vec::new(),
        }];
        cases.push(Case {
            settings,
            tier,
            ..Case::new(format!("{program} {set}"), CaseKind::Program(programs))
        });
    }
}

pub fn access(cases: &mut Vec<Case>) {
    rocketmq_tools(cases);
    for (keys, configuration) in [("needed", ANN), ("ignored", NO_USERS)] {
        // The set of jars, or the name of another client.
        for (client, language, program) in [
            ("rocketmq-4.9", ProgramLanguage::Java, "rocketmq.Access"),
            ("rocketmq-5.3", ProgramLanguage::Java, "rocketmq.Access"),
            ("go", ProgramLanguage::Go, "rocketmq_access"),
            ("node", ProgramLanguage::Node, "rocketmq_access"),
            ("openwire-5.9", ProgramLanguage::Java, "openwire.Access"),
            ("openwire-5.18", ProgramLanguage::Java, "openwire.Access"),
            ("pika", ProgramLanguage::Python, "amqp_access"),
        ] {
            let program = Program {
                language,
                program,
                set: if let ProgramLanguage::Java = language {
                    client
                } else {
                    ""
                },
                arguments: vec![format!("keys={keys}")],
            };
            let label = format!("remote access, keys {keys}, {client}");
            cases.push(Case {
                client_location: ClientLocation::Remote(configuration),
                ..Case::new(label, CaseKind::Program(vec![program]))
            });
        }
    }
}
