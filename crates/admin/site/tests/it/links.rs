//! No link of a document leads to a missing file or heading, and translations have the same code as
//! their originals.

use std::collections::HashMap;
use std::path::Path;

use pulldown_cmark::{Event, Parser, Tag, TagEnd};
use site::markdown::{OPTIONS, headings, links, resolve};

use crate::checkout::{documents, root};

fn dead_links(root: &Path, documents: &HashMap<String, String>) -> Vec<String> {
    let mut dead = Vec::new();
    for (name, text) in documents {
        for target in links(text) {
            let Some(link) = resolve(name, &target) else {
                continue;
            };
            let has_anchor = |anchor: &String| {
                documents.get(&link.path).is_none_or(|text| {
                    headings(text)
                        .iter()
                        .any(|heading| heading.anchor == *anchor)
                })
            };
            let leads_somewhere =
                root.join(&link.path).exists() && link.anchor.as_ref().is_none_or(has_anchor);
            if !leads_somewhere {
                dead.push(format!("{name}: {target}"));
            }
        }
    }
    dead.sort();
    dead
}

#[test]
fn no_link_is_dead() {
    let root = root();
    let mut documents = documents(&root);
    assert_eq!(dead_links(&root, &documents), Vec::<String>::new());
    // Dead links must be detected.
    documents.insert("a.md".into(), "[a](b.md) [b](README.md#no-such)".into());
    assert_eq!(
        dead_links(&root, &documents),
        ["a.md: README.md#no-such", "a.md: b.md"]
    );
}

/// The code blocks of a document, without their comments.
fn code(markdown: &str) -> Vec<String> {
    let mut blocks = Vec::new();
    let mut open: Option<String> = None;
    for event in Parser::new_ext(markdown, OPTIONS) {
        match event {
            Event::Start(Tag::CodeBlock(kind)) => open = Some(format!("{kind:?}\n")),
            Event::Text(text) => {
                if let Some(block) = &mut open {
                    block.push_str(&text);
                }
            }
            Event::End(TagEnd::CodeBlock) => blocks.extend(open.take()),
            _ => {}
        }
    }
    let without_comment = |line: &str| {
        let end = if line.starts_with('#') {
            Some(0)
        } else {
            line.find("  # ")
        };
        line[..end.unwrap_or(line.len())].trim_end().to_owned()
    };
    blocks
        .iter()
        .map(|block| block.lines().map(without_comment).collect::<Vec<_>>())
        .map(|lines| lines.join("\n"))
        .collect()
}

#[test]
fn translations_have_the_same_commands() {
    let documents = documents(&root());
    let translated = documents.iter().filter_map(|(name, text)| {
        let original = match name.strip_prefix("docs/zh/") {
            Some(page) => format!("docs/{page}"),
            None => name.strip_suffix(".zh-CN.md")?.to_owned() + ".md",
        };
        Some((name, text, original))
    });
    let mut count = 0;
    for (name, text, original) in translated {
        assert_eq!(code(text), code(&documents[&original]), "{name}");
        count += 1;
    }
    assert!(count >= 6, "only {count} translations");
    let (a, b) = ("```sh\nls  # all\n```", "```sh\nls  # 全部\n```");
    assert_eq!(code(a), code(b));
    assert_ne!(code(a), code("```sh\nls -a\n```"));
}
