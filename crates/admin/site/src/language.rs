//! The languages of the manual, and the words around a document in each.

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SiteLanguage {
    English,
    Chinese,
}

pub(crate) struct PageWords {
    pub name: &'static str,
    pub manual: &'static str,
    pub console: &'static str,
    pub skip: &'static str,
    pub menu: &'static str,
    pub search: &'static str,
    pub all_pages: &'static str,
    /// Marks a link to a page that exists only in the other language.
    pub untranslated: &'static str,
    pub previous: &'static str,
    pub next: &'static str,
}

impl SiteLanguage {
    pub const ALL: [SiteLanguage; 2] = [SiteLanguage::English, SiteLanguage::Chinese];

    /// The document that lists the pages.
    pub fn contents(self) -> &'static str {
        match self {
            SiteLanguage::English => "README.md",
            SiteLanguage::Chinese => "zh/README.md",
        }
    }

    /// Whether a document is in this language.
    pub fn has(self, document: &str) -> bool {
        document.starts_with("zh/") == (self == SiteLanguage::Chinese)
    }

    pub(crate) fn other(self) -> SiteLanguage {
        match self {
            SiteLanguage::English => SiteLanguage::Chinese,
            SiteLanguage::Chinese => SiteLanguage::English,
        }
    }

    pub(crate) fn code(self) -> &'static str {
        match self {
            SiteLanguage::English => "en",
            SiteLanguage::Chinese => "zh-CN",
        }
    }

    /// The path that a document has in this language, if it is translated.
    pub fn version_of(self, document: &str) -> String {
        let english = document.trim_start_matches("zh/");
        match self {
            SiteLanguage::English => english.into(),
            SiteLanguage::Chinese => format!("zh/{english}"),
        }
    }

    pub(crate) fn words(self) -> PageWords {
        match self {
            SiteLanguage::English => PageWords {
                name: "English",
                manual: "Manual",
                console: "Console",
                skip: "Skip to the text",
                menu: "Menu",
                search: "Search",
                all_pages: "All pages",
                untranslated: "Chinese",
                previous: "Previous",
                next: "Next",
            },
            SiteLanguage::Chinese => PageWords {
                name: "简体中文",
                manual: "手册",
                console: "控制台",
                skip: "跳到正文",
                menu: "目录",
                search: "搜索",
                all_pages: "全部页面",
                untranslated: "英文",
                previous: "上一页",
                next: "下一页",
            },
        }
    }
}
