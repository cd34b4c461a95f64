//! The parts of a request that had no effect.
//!
//! RabbitMQ accepts unknown fields and parameters, and tools rely on that. So the status stays, and the
//! reply names them in headers `Warning`.

use std::cell::RefCell;
use std::collections::BTreeSet;

use api::ignored::quoted_key;

/// More parameters of a query are not named.
const PARAMETERS_MAX: usize = 5;
/// Of a reply. A request can cause the same warning for each row.
const WARNINGS_MAX: usize = 16;

#[derive(Default)]
pub(super) struct RequestWarnings {
    /// About the request itself.
    ignored: RefCell<Vec<String>>,
    /// Those of changes, which have logged them.
    relayed: RefCell<Vec<String>>,
    /// The indexes of the parameters of the query that the operation has read.
    used: RefCell<BTreeSet<usize>>,
}

impl RequestWarnings {
    pub fn add(&self, text: String) {
        let mut ignored = self.ignored.borrow_mut();
        if ignored.len() < WARNINGS_MAX && !ignored.contains(&text) {
            ignored.push(text);
        }
    }

    pub fn relay(&self, texts: &[String]) {
        self.relayed.borrow_mut().extend_from_slice(texts);
    }

    pub fn mark_used(&self, parameter: usize) {
        self.used.borrow_mut().insert(parameter);
    }

    /// The operation has ended without reading the other parameters.
    pub fn add_unused(&self, query: &[(String, String)]) {
        let used = self.used.borrow();
        let unused = query
            .iter()
            .enumerate()
            .filter(|(at, _)| !used.contains(at));
        for (_, (name, _)) in unused.take(PARAMETERS_MAX) {
            self.add(format!("parameter {} is ignored", quoted_key(name)));
        }
    }

    pub fn log(&self, method: &str, path: &str) {
        for reason in self.ignored.borrow().iter() {
            tracing::warn!(
                method,
                path,
                reason,
                "a part of an HTTP request has no effect"
            );
        }
    }

    /// The values of the headers, as RFC 7234 has them: 299 is "miscellaneous persistent warning".
    pub fn into_headers(self) -> impl Iterator<Item = String> {
        let texts = self.ignored.into_inner().into_iter();
        texts.chain(self.relayed.into_inner()).map(|text| {
            let plain = text.chars().map(|letter| match letter {
                '"' => '\'',
                ' '..='~' if letter != '\\' => letter,
                _ => '?',
            });
            format!("299 - \"{}\"", String::from_iter(plain))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_has_only_what_a_quoted_text_may_have() {
        let warnings = RequestWarnings::default();
        let query = ["page", "a\r\n\\é"].map(|name| (name.to_owned(), String::new()));
        warnings.mark_used(0);
        warnings.add_unused(&query);
        let headers: Vec<_> = warnings.into_headers().collect();
        assert_eq!(headers, [r#"299 - "parameter 'a????' is ignored""#]);
    }
}
