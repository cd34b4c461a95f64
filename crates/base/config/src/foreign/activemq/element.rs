//! An element of the file, with what has become of it.

use std::cell::{Cell, RefCell};
use std::sync::LazyLock;

use super::placeholders::Placeholders;
use crate::foreign::catalog::NameCatalog;
pub(super) use crate::foreign::catalog::USUAL;
use crate::foreign::{KeyOutcome, TranslatedKey};
use crate::spelling::may_be_safeguard;

/// The outcomes of what no code marks.
pub(super) static CATALOG: LazyLock<NameCatalog> =
    LazyLock::new(|| NameCatalog::parse(include_str!("names.txt")));

/// What an element is taken as if only its content matters.
pub(super) const CONTAINER: &str = "a container";

pub(super) struct XmlElement {
    /// Without its namespace.
    pub name: String,
    /// The file with the line.
    pub place: String,
    pub attributes: Vec<XmlAttribute>,
    pub children: Vec<XmlElement>,
    pub text: String,
    outcome: RefCell<Option<KeyOutcome>>,
    /// What a taken element means for its parts, if not [`ReportScope::Taken`].
    scope: Cell<Option<ReportScope>>,
    /// The outcomes of parts that are not XML: options of a URI, lines of another file.
    remarks: RefCell<Vec<TranslatedKey>>,
}

pub(super) struct XmlAttribute {
    pub name: String,
    pub place: String,
    /// As written, with its placeholders.
    pub value: String,
    outcome: RefCell<Option<KeyOutcome>>,
}

impl XmlAttribute {
    pub fn new(name: &str, place: String, value: &str) -> XmlAttribute {
        XmlAttribute {
            name: name.into(),
            place,
            value: value.into(),
            outcome: RefCell::default(),
        }
    }

    pub fn mark(&self, outcome: KeyOutcome) {
        mark(&self.outcome, outcome);
    }

    fn unread(&self, owner: &str, value: &str, is_security: bool) -> KeyOutcome {
        let unknown = "Troika does not know this attribute".into();
        match listed_property(owner, &self.name, value) {
            Some(listed) => listed,
            None if self.value.starts_with('#') => KeyOutcome::Refused(
                "Troika follows no reference to a bean; write the element in its place".into(),
            ),
            None if is_security || may_be_safeguard(&self.name) => KeyOutcome::Refused(unknown),
            None => KeyOutcome::Omitted(unknown),
        }
    }
}

fn listed_property(owner: &str, name: &str, value: &str) -> Option<KeyOutcome> {
    let of = |owner: &str| CATALOG.outcome(&format!("{owner}.{name}"), value);
    of(owner).or_else(|| of("*"))
}

/// A refusal is final.
fn mark(cell: &RefCell<Option<KeyOutcome>>, outcome: KeyOutcome) {
    let mut known = cell.borrow_mut();
    if !matches!(*known, Some(KeyOutcome::Refused(_))) {
        *known = Some(outcome);
    }
}

impl XmlElement {
    pub fn new(name: &str, place: String) -> XmlElement {
        XmlElement {
            name: name.into(),
            place,
            attributes: Vec::new(),
            children: Vec::new(),
            text: String::new(),
            outcome: RefCell::default(),
            scope: Cell::new(None),
            remarks: RefCell::default(),
        }
    }

    pub fn attribute(&self, name: &str) -> Option<&XmlAttribute> {
        self.attributes.iter().find(|found| found.name == name)
    }

    /// The value of an attribute as it is written; empty if there is none.
    pub fn written(&self, name: &str) -> &str {
        self.attribute(name).map_or("", |found| &found.value)
    }

    pub fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a XmlElement> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// The elements in those at a path such as `map/authorizationMap`, which are taken as containers.
    pub fn inside(&self, path: &str) -> Vec<&XmlElement> {
        let mut found: Vec<&XmlElement> = self.children.iter().collect();
        for name in path.split('/') {
            found.retain(|element| element.name == name);
            found.iter().for_each(|element| element.take(CONTAINER));
            found = found.into_iter().flat_map(|it| &it.children).collect();
        }
        found
    }

    /// This element and all in it.
    pub fn descendants(&self) -> Vec<&XmlElement> {
        let inner = self.children.iter().flat_map(XmlElement::descendants);
        std::iter::once(self).chain(inner).collect()
    }

    pub fn mark(&self, outcome: KeyOutcome) {
        mark(&self.outcome, outcome);
    }

    pub fn take(&self, ours: &str) {
        self.mark(KeyOutcome::Taken(ours.into()));
    }

    /// Like [`XmlElement::take`], for an element whose parts are not reported.
    pub fn take_whole(&self, ours: &str) {
        self.take(ours);
        self.scope.set(Some(ReportScope::Settled));
    }

    /// Like [`XmlElement::take`], for a store: most of its parts only tune it, and are not reported.
    pub fn take_store(&self, ours: &str) {
        self.take(ours);
        self.scope.set(Some(ReportScope::Store));
    }

    /// Like the next two, this holds for all in the element.
    pub fn ignore(&self, why: &str) {
        self.mark(KeyOutcome::WithoutEffect(why.into()));
    }

    pub fn omit(&self, why: &str) {
        self.mark(KeyOutcome::Omitted(why.into()));
    }

    pub fn refuse(&self, why: &str) {
        self.mark(KeyOutcome::Refused(why.into()));
    }

    /// `names` are separated by blanks.
    pub fn mark_attributes(&self, names: &str, outcome: &KeyOutcome) {
        let found = names.split(' ').filter_map(|name| self.attribute(name));
        found.for_each(|attribute| attribute.mark(outcome.clone()));
    }

    pub fn ignore_attributes(&self, names: &str, why: &str) {
        self.mark_attributes(names, &KeyOutcome::WithoutEffect(why.into()));
    }

    pub fn omit_attributes(&self, names: &str, why: &str) {
        self.mark_attributes(names, &KeyOutcome::Omitted(why.into()));
    }

    pub fn remark(&self, place: &str, key: String, outcome: KeyOutcome) {
        self.remarks.borrow_mut().push(TranslatedKey {
            place: place.into(),
            key,
            outcome,
        });
    }

    /// Whether the catalog has an outcome for this kind of element.
    pub fn is_listed(&self) -> bool {
        CATALOG.contains(&format!("<{}>", self.name))
    }

    /// Adds the outcomes of a whole document, in its order.
    pub fn report(&self, placeholders: &Placeholders<'_>, keys: &mut Vec<TranslatedKey>) {
        self.report_within("", ReportScope::Taken, placeholders, keys);
    }

    fn unread(&self, owner: &str) -> KeyOutcome {
        let listed = listed_property(owner, &self.name, &self.text);
        let listed = listed.or_else(|| CATALOG.outcome(&format!("<{}>", self.name), ""));
        listed
            .unwrap_or_else(|| KeyOutcome::Refused("Troika does not know this element here".into()))
    }

    fn report_within(
        &self,
        owner: &str,
        outer: ReportScope,
        placeholders: &Placeholders<'_>,
        keys: &mut Vec<TranslatedKey>,
    ) {
        let is_open = matches!(outer, ReportScope::Taken | ReportScope::Security);
        let marked = self.outcome.take();
        let inner = marked
            .as_ref()
            .map_or(Some(ReportScope::Settled), |_| self.scope.get());
        let outcome = marked.or_else(|| is_open.then(|| self.unread(owner)));
        let is_security = outer == ReportScope::Security
            || self.name.ends_with("AuthenticationPlugin")
            || matches!(&*self.name, "authorizationPlugin" | "sslContext");
        let scope = match outcome {
            Some(KeyOutcome::Taken(_) | KeyOutcome::Changed(_)) => {
                inner.unwrap_or(match is_security {
                    true => ReportScope::Security,
                    false => ReportScope::Taken,
                })
            }
            Some(
                KeyOutcome::WithoutEffect(_) | KeyOutcome::Omitted(_) | KeyOutcome::Refused(_),
            ) => ReportScope::Settled,
            None => outer,
        };
        keys.extend(outcome.map(|outcome| TranslatedKey {
            place: self.place.clone(),
            key: format!("<{}>", self.name),
            outcome,
        }));
        for attribute in &self.attributes {
            let value = || placeholders.resolve(&attribute.value).unwrap_or_default();
            let outcome = match (attribute.outcome.take(), scope) {
                (Some(refused @ KeyOutcome::Refused(_)), _) => Some(refused),
                (None, ReportScope::Store) => {
                    CATALOG.outcome(&format!("{}.{}", self.name, attribute.name), &value())
                }
                (_, ReportScope::Settled) => None,
                (Some(known), _) => Some(known),
                (None, _) => Some(attribute.unread(&self.name, &value(), is_security)),
            };
            keys.extend(outcome.map(|outcome| TranslatedKey {
                place: attribute.place.clone(),
                key: format!("{} of <{}>", attribute.name, self.name),
                outcome,
            }));
        }
        keys.extend(self.remarks.take());
        for child in &self.children {
            child.report_within(&self.name, scope, placeholders, keys);
        }
    }
}

/// What the outcome of an element means for its unmarked parts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReportScope {
    /// The catalog has them, or they are unknown.
    Taken,
    /// Also an unknown attribute stops the start.
    Security,
    /// They share the outcome, except what the catalog has.
    Store,
    /// They share the outcome.
    Settled,
}
