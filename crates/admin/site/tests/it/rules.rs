//! The rules that keep the manual in order. `CONTRIBUTING.md` lists them.

use std::collections::{BTreeMap, BTreeSet};

use site::contents::Contents;
use site::language::SiteLanguage;
use site::markdown::headings;

use crate::checkout::{documents, root};

/// The documents at the root that users need. The sidebar has them in the reference.
const ROOT_PAGES: [&str; 2] = ["../SECURITY.md", "../CHANGELOG.md"];

/// How the paths in each part begin.
const PARTS: [&str; 8] = [
    "start.md",
    "concepts/",
    "switch/",
    "operate/",
    "bridges/",
    "protocols/",
    "reference/",
    "internals/",
];
const TRANSLATED_PARTS: [&str; 5] = [
    "start.md",
    "examples.md",
    "concepts/",
    "switch/",
    "operate/",
];

const PROTOCOL_HEADINGS: [&str; 7] = [
    "Example",
    "Connect",
    "Names",
    "Features",
    "Fields",
    "Limits",
    "Differences",
];

/// The pages of a language, by their path below `docs`.
fn pages(language: SiteLanguage) -> BTreeMap<String, String> {
    let all = documents(&root()).into_iter();
    all.filter_map(|(name, text)| Some((name.strip_prefix("docs/")?.to_owned(), text)))
        .filter(|(name, _)| language.has(name))
        .collect()
}

fn contents(language: SiteLanguage) -> Contents {
    let home = language.contents();
    Contents::parse(home, &pages(language)[home]).unwrap()
}

#[test]
fn protocols_have_the_same_headings() {
    let mut pages = pages(SiteLanguage::English);
    pages.retain(|name, _| name.starts_with("protocols/"));
    assert!(pages.len() >= 5, "only {} protocols", pages.len());
    for (name, text) in pages {
        let sections = headings(&text).into_iter().filter(|it| it.level == 2);
        let titles: Vec<String> = sections.map(|heading| heading.text).collect();
        assert_eq!(titles, PROTOCOL_HEADINGS, "{name}");
    }
}

/// The decisions have a list of their own, which keeps the sidebar short.
#[test]
fn every_page_is_listed() {
    for language in SiteLanguage::ALL {
        let contents = contents(language);
        let listed: BTreeSet<&str> = contents.documents().collect();
        let mut unlisted = pages(language);
        unlisted
            .retain(|name, _| !listed.contains(name.as_str()) && !name.starts_with("decisions/"));
        let unlisted: Vec<String> = unlisted.into_keys().collect();
        assert_eq!(unlisted, [""; 0], "not in {}", contents.home);
    }
}

#[test]
fn both_languages_have_the_same_parts() {
    let [english, chinese] = SiteLanguage::ALL.map(|language| {
        let sections = contents(language).sections.into_iter();
        let parts = sections.map(|section| {
            let entries = section.entries.iter();
            let originals = entries.map(|it| SiteLanguage::English.version_of(&it.document));
            originals.collect::<Vec<String>>()
        });
        parts.collect::<Vec<_>>()
    });
    assert_eq!(chinese, english);
    assert_eq!(english.len(), PARTS.len());
    for (pages, part) in english.iter().zip(PARTS) {
        let is_in_part = |page: &String| {
            page.starts_with(part)
                || ROOT_PAGES.contains(&page.as_str())
                || (part == "start.md" && page == "examples.md")
        };
        assert!(pages.iter().all(is_in_part), "{pages:?} are not {part}");
    }
}

#[test]
fn the_first_four_parts_are_translated() {
    let chinese = pages(SiteLanguage::Chinese);
    let untranslated: Vec<String> = pages(SiteLanguage::English)
        .into_keys()
        .filter(|name| TRANSLATED_PARTS.iter().any(|part| name.starts_with(part)))
        .filter(|name| !chinese.contains_key(&SiteLanguage::Chinese.version_of(name)))
        .collect();
    assert_eq!(untranslated, [""; 0]);
}
