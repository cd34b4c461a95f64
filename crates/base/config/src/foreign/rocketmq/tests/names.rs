//! Every field of RocketMQ has an outcome of its own.

use super::report;
use crate::foreign::TranslatedKey;
use crate::foreign::catalog::listed_names;
use crate::foreign::rocketmq::proxy_key_outcome;

const VERSIONS: [(&str, usize); 2] = [
    (
        include_str!("../../../../tests/names/rocketmq-4.9.txt"),
        208,
    ),
    (
        include_str!("../../../../tests/names/rocketmq-5.5.txt"),
        775,
    ),
];

/// Parts of the names that are about access, encryption or durability.
#[rustfmt::skip]
const SAFEGUARDS: [&str; 17] = [
    "authentic", "authoriz", "authconfig", "aclenable", "aclcache", "tls", "credential", "permission",
    "whitelist", "blacklist",
    "topiclist", "usercache", "flushdisk", "flushcommitlog", "syncflush", "crc", "cleanfileforcibly",
];

/// The report of a field in the file of its class.
fn report_in(class: &str, name: &str, value: &str) -> String {
    match class {
        "ProxyConfig" => {
            let (place, key, outcome) = ("f".into(), name.into(), proxy_key_outcome(name, value));
            TranslatedKey {
                place,
                key,
                outcome,
            }
            .to_string()
        }
        _ => report(&format!("{name}={value}")),
    }
}

#[test]
fn no_field_is_unknown_and_no_safeguard_without_effect() {
    for (text, count) in VERSIONS {
        let classes = listed_names(text);
        assert_eq!(
            classes.iter().map(|(_, names)| names.len()).sum::<usize>(),
            count
        );
        for (class, names) in classes {
            for (name, value) in names
                .iter()
                .flat_map(|name| ["true", "false", "1"].map(|value| (name, value)))
            {
                let found = report_in(class, name, value);
                assert!(
                    !found.contains("no such key") && !found.contains("only a broker's file"),
                    "{class} {found}"
                );
                let is_safeguard = SAFEGUARDS
                    .iter()
                    .any(|part| name.to_lowercase().contains(part));
                assert!(
                    !(is_safeguard && found.contains("is without effect")),
                    "{class} {found}"
                );
            }
        }
    }
    assert!(report_in("BrokerConfig", "colour", "1").contains("no such key"));
}
