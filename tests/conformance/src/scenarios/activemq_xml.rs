//! JMS clients of servers that have started with an `activemq.xml`.

use crate::case::{Case, CaseKind, Program, ProgramLanguage, java};

const FILE: &str = "TROIKA__ACTIVEMQ__FILE";
const SECURED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/activemq/secured.xml");
const LIMITED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/activemq/limited.xml");
const ENCRYPTED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/activemq/encrypted.xml");
const STORES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../crates/runtime/server/tests/key-stores"
);

pub fn activemq_xml(cases: &mut Vec<Case>) {
    cases.push(Case {
        environment: &[(FILE, SECURED)],
        ..java("openwire.Authorization", "openwire-5.18")
    });
    cases.push(Case {
        environment: &[(FILE, LIMITED)],
        ..java("openwire.SystemUsage", "openwire-5.18")
    });
    for environment in [
        &[("FORMAT", "jks"), ("STORES", STORES), (FILE, ENCRYPTED)],
        &[("FORMAT", "p12"), ("STORES", STORES), (FILE, ENCRYPTED)],
    ] {
        let program = Program {
            language: ProgramLanguage::Java,
            program: "openwire.KeyStores",
            set: "openwire-5.18",
            arguments: vec![format!("stores={STORES}")],
        };
        let label = format!("openwire.KeyStores {}", environment[0].1);
        cases.push(Case {
            environment,
            settings: "listeners = { amqps = 0, management_tls = 0 }",
            ..Case::new(label, CaseKind::Program(vec![program]))
        });
    }
}
