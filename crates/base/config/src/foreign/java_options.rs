//! Java's system properties: the words `-Dname=value` in variables and in start scripts.
//!
//! Caveat: a script is not executed. Every line that is no comment counts, whatever condition it is under.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::activemq::WORD_END;

pub(super) const JMX_PORT: &str = "com.sun.management.jmxremote.port";
/// A script gives only the properties about access and encryption: its others need the shell.
const SCRIPT_PREFIXES: [&str; 9] = [
    JMX_PORT,
    "tls.",
    "jdk.tls.",
    "javax.net.ssl.",
    "java.security.",
    "com.sun.net.ssl.",
    "com.sun.security.",
    "jetty.",
    "jolokia.",
];
/// Of a value with its variables replaced. A longer one stays as it is written.
const VALUE_BYTES_MAX: usize = 4096;

#[derive(Clone)]
pub(super) struct JavaProperty {
    pub value: String,
    /// A variable, or a file with its line.
    pub place: String,
}

/// A later source overrides an earlier one, and the variables come last.
pub(super) fn system_properties(
    scripts: &[PathBuf],
    variables: &[&str],
    read: &dyn Fn(&Path) -> io::Result<Vec<u8>>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> BTreeMap<String, JavaProperty> {
    let mut found = BTreeMap::new();
    for path in scripts {
        // Most folders have none.
        let bytes = read(path).unwrap_or_default();
        for (number, line) in (1..).zip(String::from_utf8_lossy(&bytes).lines()) {
            let words = line
                .split_whitespace()
                .take_while(|word| !word.starts_with('#'));
            let pairs = words.filter_map(|word| {
                let word = word.split_once("=\"-D").map_or(
                    word.trim_start_matches(['"', '\'']).strip_prefix("-D"),
                    |(_, rest)| Some(rest),
                );
                word?.split_once('=')
            });
            for (name, value) in
                pairs.filter(|(name, _)| SCRIPT_PREFIXES.iter().any(|it| name.starts_with(it)))
            {
                let value = value.trim_matches(['"', '\'', '\\']);
                let value = expand(value, variable).unwrap_or_else(|| value.into());
                let place = format!("{}:{number}", path.display());
                found.insert(name.into(), JavaProperty { value, place });
            }
        }
    }
    for place in variables {
        let text = variable(place).unwrap_or_default();
        let words: Vec<&str> = if text.ends_with(WORD_END) {
            text.split(WORD_END).collect()
        } else {
            text.split_whitespace().collect()
        };
        for word in words {
            if let Some((name, value)) = word.strip_prefix("-D").and_then(|it| it.split_once('=')) {
                let (value, place) = (value.into(), (*place).into());
                found.insert(name.into(), JavaProperty { value, place });
            }
        }
    }
    found
}

/// The last value that the scripts give a variable. An indented line is under a condition, and does not count.
pub(super) fn script_variable(
    scripts: &[PathBuf],
    name: &str,
    read: &dyn Fn(&Path) -> io::Result<Vec<u8>>,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Option<JavaProperty> {
    let mut found = None;
    for path in scripts {
        let bytes = read(path).unwrap_or_default();
        for (number, line) in (1..).zip(String::from_utf8_lossy(&bytes).lines()) {
            let line = line.strip_prefix("export ").unwrap_or(line);
            let value = line.strip_prefix(name).and_then(|it| it.strip_prefix('='));
            let value = value.and_then(|it| it.split(" #").next());
            let value = value.and_then(|it| expand(it.trim().trim_matches(['"', '\'']), variable));
            if let Some(value) = value.filter(|it| !it.is_empty()) {
                let place = format!("{}:{number}", path.display());
                found = Some(JavaProperty { value, place });
            }
        }
    }
    found
}

/// Replaces `$NAME` and `${NAME}`. `None` if one is not set.
fn expand(text: &str, variable: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let mut parts = text.split('$');
    let mut value = parts.next()?.to_owned();
    for part in parts {
        let (name, rest) = match part.strip_prefix('{') {
            Some(inner) => inner.split_once('}')?,
            None => part.split_at(
                part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_')
                    .unwrap_or(part.len()),
            ),
        };
        value += &variable(name)?;
        value += rest;
        if value.len() > VALUE_BYTES_MAX {
            return None;
        }
    }
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_gives_its_properties_of_security_and_a_variable_overrides_it() {
        let script = "# -Dtls.a=0\nOPT=\"-Dtls.b=$HOME/b -Dother=1 -Dtls.c=1\"\n\
                      OPT=\"${OPT} -Dtls.d=${HOME}d -Dtls.e=$UNSET\" # -Dtls.f=1";
        let variable = |name: &str| match name {
            "HOME" => Some("/h".to_owned()),
            "OPT" => Some("-Xmx1g -Dtls.c=2 -Dany=3".to_owned()),
            "ARGS" => Some(format!("-Da=b -Dc=d{WORD_END}")),
            _ => None,
        };
        let found = system_properties(
            &["run".into()],
            &["OPT", "ARGS"],
            &|_| Ok(script.into()),
            &variable,
        );
        let found = found
            .iter()
            .map(|(name, it)| format!("{} {name}={}", it.place, it.value));
        let expected = [
            "ARGS a=b -Dc=d",
            "OPT any=3",
            "run:2 tls.b=/h/b",
            "OPT tls.c=2",
            "run:3 tls.d=/hd",
            "run:3 tls.e=$UNSET",
        ];
        assert_eq!(Vec::from_iter(found), expected);
    }
}
