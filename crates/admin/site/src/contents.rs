//! The list of pages, read from the document that a forge shows first.

use pulldown_cmark::{Event, HeadingLevel, Parser, Tag, TagEnd};

use crate::markdown::{self, OPTIONS};

/// The pages of one language, in reading order.
pub struct Contents {
    /// The document with the list.
    pub home: String,
    pub sections: Vec<ContentsSection>,
}

pub struct ContentsSection {
    pub title: String,
    pub entries: Vec<ContentsEntry>,
}

pub struct ContentsEntry {
    pub title: String,
    /// The document, relative to `docs`.
    pub document: String,
}

impl Contents {
    /// Each heading of the second level is a section, and each list item in it that begins with a
    /// link to a document is an entry.
    pub fn parse(home: &str, text: &str) -> Result<Contents, String> {
        let mut sections: Vec<ContentsSection> = Vec::new();
        let mut in_heading = false;
        let mut starts_item = false;
        let mut entry: Option<ContentsEntry> = None;
        for event in Parser::new_ext(text, OPTIONS) {
            match event {
                Event::Start(Tag::Heading {
                    level: HeadingLevel::H2,
                    ..
                }) => {
                    in_heading = true;
                    sections.push(ContentsSection {
                        title: String::new(),
                        entries: Vec::new(),
                    });
                }
                Event::End(TagEnd::Heading(_)) => in_heading = false,
                Event::Start(Tag::Item) => starts_item = true,
                Event::Start(Tag::Link { dest_url, .. }) if starts_item => {
                    let link = markdown::resolve(home, &dest_url);
                    entry =
                        link.filter(|link| link.path.ends_with(".md"))
                            .map(|link| ContentsEntry {
                                title: String::new(),
                                document: link.path,
                            });
                }
                Event::End(TagEnd::Link) => {
                    if let (Some(entry), Some(section)) = (entry.take(), sections.last_mut()) {
                        section.entries.push(entry);
                    }
                }
                Event::Text(text) | Event::Code(text) => {
                    starts_item = false;
                    if let Some(entry) = &mut entry {
                        entry.title.push_str(&text);
                    } else if let (true, Some(section)) = (in_heading, sections.last_mut()) {
                        section.title.push_str(&text);
                    }
                }
                _ => {}
            }
        }
        sections.retain(|section| !section.entries.is_empty());
        if sections.is_empty() {
            return Err(format!("{home} lists no pages"));
        }
        Ok(Contents {
            home: home.into(),
            sections,
        })
    }

    pub fn entries(&self) -> impl Iterator<Item = &ContentsEntry> {
        self.sections.iter().flat_map(|section| &section.entries)
    }

    /// The first one is that with the list.
    pub fn documents(&self) -> impl Iterator<Item = &str> {
        let listed = self.entries().map(|entry| entry.document.as_str());
        std::iter::once(self.home.as_str()).chain(listed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_listed_by_section() {
        let text = "# Docs\n- [no](section.md)\n\
                    ## Guides\n- [Start *here*](start.md): see [that](b.md)\n- [web](https://a.b)\n\
                    ## Empty\n## More\n- [Up](../c.md)\n";
        let contents = Contents::parse("zh/README.md", text).unwrap();
        let listed: Vec<(&str, &str)> = contents
            .entries()
            .map(|entry| (entry.title.as_str(), entry.document.as_str()))
            .collect();
        assert_eq!(listed, [("Start here", "zh/start.md"), ("Up", "c.md")]);
        let titles: Vec<&str> = contents
            .sections
            .iter()
            .map(|one| one.title.as_str())
            .collect();
        assert_eq!(titles, ["Guides", "More"]);
        assert!(Contents::parse("README.md", "# Docs").is_err());
    }
}
