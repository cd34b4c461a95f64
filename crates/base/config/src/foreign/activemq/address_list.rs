//! The addresses that Jetty's `InetAccessHandler` admits to the web console.
//!
//! Invariant: a list that Troika cannot follow exactly admits only this machine.

use super::element::XmlElement;
use crate::networks::Network;

#[derive(Default)]
pub(super) struct JettyAddressList {
    handlers: usize,
    /// The arguments of `include`.
    entries: Vec<String>,
    /// It has exclusions, or a handler of another class.
    has_other_rules: bool,
}

/// Whether a `<Call>` of Jetty's own files, or a bean of Spring, calls this method.
fn calls(element: &XmlElement, method: &str) -> bool {
    element.written("targetMethod") == method
        || (element.name == "Call" && element.written("name") == method)
}

impl JettyAddressList {
    /// Adds the handlers among all elements of a file.
    pub fn read(&mut self, all: &[&XmlElement]) {
        self.has_other_rules |= all.iter().any(|it| calls(it, "exclude"));
        for handler in all {
            let class = handler.written("class").trim();
            if !class.ends_with("AccessHandler") {
                continue;
            }
            self.handlers += 1;
            self.has_other_rules |= !class.ends_with(".InetAccessHandler");
            let id = format!("#{}", handler.written("id"));
            let beans = all
                .iter()
                .copied()
                .filter(|it| it.written("targetObject") == id && it.written("lazy-init") != "true");
            for call in beans.chain(&handler.children) {
                if calls(call, "include") {
                    self.include(call);
                }
            }
        }
    }

    fn include(&mut self, call: &XmlElement) {
        if let Some(only) = call.attribute("arguments") {
            return self.entries.push(only.value.clone());
        }
        let values = call.descendants().into_iter();
        let values = values.filter(|it| it.children.is_empty());
        self.entries.extend(values.map(|it| it.text.clone()));
    }

    /// Adds the handler that comes with ActiveMQ.
    pub fn add_shipped(&mut self) {
        self.handlers += 1;
        self.entries.push("127.0.0.1".into());
    }

    pub fn exists(&self) -> bool {
        self.handlers > 0
    }

    /// The networks of other machines. `None` without a list, or if Troika cannot follow it.
    pub fn others(&self) -> Option<Vec<Network>> {
        if self.handlers != 1 || self.has_other_rules || self.entries.is_empty() {
            return None;
        }
        let parsed = self.entries.iter().map(|it| it.parse().ok());
        let mut networks: Vec<Network> = parsed.collect::<Option<_>>()?;
        networks.retain(|it| !it.prefix().0.is_loopback());
        Some(networks)
    }

    /// Whether it keeps all other machines out.
    pub fn is_local(&self) -> bool {
        self.exists() && self.others().is_none_or(|it| it.is_empty())
    }
}
