//! Every name of ActiveMQ has an outcome of its own.

use super::{read, with_connectors};
use crate::foreign::KeyOutcome;
use crate::foreign::catalog::listed_names;

const SCHEMAS: [(&str, usize); 2] = [
    (
        include_str!("../../../../tests/names/activemq-5.18.txt"),
        149,
    ),
    (
        include_str!("../../../../tests/names/activemq-6.4.txt"),
        152,
    ),
];

/// Parts of the names that are about access, encryption or durability.
#[rustfmt::skip]
const SAFEGUARDS: [&str; 14] = [
    "auth", "password", "acl", "ssl", "tls", "keystore", "trust", "cipher", "verify", "persistjms", "disksync",
    "checksum", "corrupt", "persistency",
];

/// What an element needs in order to be read, and the attribute that gives it.
fn needs(element: &str) -> &'static str {
    match element {
        "transportConnector" => "uri='ssl://h:1?needClientAuth=true'",
        "networkConnector" => "uri='static:(tcp://h:1)'",
        "policyEntry" | "authorizationEntry" | "redeliveryPolicy" | "filteredDestination" => {
            "queue='a'"
        }
        "queue" | "topic" => "physicalName='a'",
        "compositeQueue" | "compositeTopic" => "name='a'",
        _ => "",
    }
}

/// A file with the element at the end of `path`, and one attribute or property in it.
fn file(path: &str, attribute: &str, inner: &str) -> String {
    let mut names = path.rsplit('/');
    let element = names.next().unwrap();
    let key = |text: &str| text.split('=').next().unwrap().to_owned();
    let needed = Some(needs(element)).filter(|it| key(it) != key(attribute));
    let own = format!(
        "<{element} {} {attribute}>{inner}</{element}>",
        needed.unwrap_or_default()
    );
    let whole = names.fold(own, |inner, name| {
        format!("<{name} {}>{inner}</{name}>", needs(name))
    });
    let broker = if path.starts_with("broker") {
        ""
    } else {
        "<broker/>"
    };
    let tls = "<transportConnectors><transportConnector uri='ssl://h:2?needClientAuth=true'/></transportConnectors>";
    let whole = match path.contains("broker/sslContext") {
        true => whole.replace("</broker>", &format!("{tls}</broker>")),
        false => whole,
    };
    format!("<beans>{whole}{broker}</beans>")
}

/// The reports of a file that call a name unknown, or a safeguard without effect.
fn faults(xml: &str) -> Vec<String> {
    let keys = read(xml.as_bytes(), &[]).unwrap().keys;
    let is_fault = |key: &&crate::foreign::TranslatedKey| {
        let name = key
            .key
            .trim_start_matches("the option ")
            .split(' ')
            .next()
            .unwrap()
            .to_lowercase();
        let is_safeguard = SAFEGUARDS.iter().any(|part| name.contains(part));
        key.to_string().contains("does not know")
            || (is_safeguard && matches!(key.outcome, KeyOutcome::WithoutEffect(_)))
    };
    keys.iter()
        .filter(is_fault)
        .map(|key| format!("{}: {:?}", key.key, key.outcome))
        .collect()
}

#[test]
fn no_element_or_attribute_of_the_schemas_is_unknown_and_no_safeguard_without_effect() {
    let mut found = std::collections::BTreeSet::new();
    for (schema, count) in SCHEMAS {
        let elements = listed_names(schema);
        assert_eq!(elements.len(), count);
        for (path, names) in elements {
            found.extend(faults(&file(path, "", "")));
            for name in &names {
                // An attribute that is also a property refers to a bean.
                let value = if names.contains(&&*format!("<{name}>")) {
                    "#bean"
                } else {
                    "1"
                };
                found.extend(faults(&match name.strip_suffix('>') {
                    Some(property) => file(path, "", &format!("{property}/>")),
                    None => file(path, &format!("{name}='{value}'"), ""),
                }));
            }
        }
    }
    assert!(found.is_empty(), "{found:#?}");
    assert_eq!(faults(&file("broker", "colour='1'", "<shape/>")).len(), 2);
}

#[test]
fn no_option_of_a_connector_is_unknown_and_no_safeguard_without_effect() {
    let with = |option: &str| {
        faults(&with_connectors(
            &[&format!("auto+ssl://h:1?{option}=1")],
            "",
        ))
    };
    for (prefix, names) in
        listed_names(include_str!("../../../../tests/names/activemq-options.txt"))
    {
        for name in names {
            assert_eq!(with(&format!("{prefix}{name}")), [""; 0]);
        }
    }
    assert_eq!(with("colour").len(), 1);
}
