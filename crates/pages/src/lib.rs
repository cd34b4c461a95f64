//! The files of the console and the guides, inside the binary. `troika` passes them to the HTTP API, so
//! that an edit of one compiles only these two crates.

macro_rules! console_file {
    ($name:literal) => {
        include_bytes!(concat!("../../../console/dist/", $name))
    };
}

/// Path and content of each file of the console. They are built from `console/` and committed, so that
/// the server needs no Node.js to be built.
pub static CONSOLE: &[(&str, &[u8])] = &[
    ("/", console_file!("index.html")),
    ("/console.js", console_file!("console.js")),
    ("/console.css", console_file!("console.css")),
    ("/icon.svg", console_file!("icon.svg")),
    // The snippets, which only their page loads.
    ("/console.txt", console_file!("console.txt")),
];

/// Path below `/docs/` and content of each file of the guides, which `build.rs` renders from `docs/` and
/// compresses with gzip.
pub static GUIDES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/guides.rs"));

#[cfg(test)]
mod tests {
    use std::io::{self, Read};

    use flate2::Compression;
    use flate2::read::{GzDecoder, GzEncoder};

    use super::*;

    #[test]
    fn the_first_load_is_small() {
        let mut gzip = Vec::new();
        for (_, content) in CONSOLE.iter().filter(|(path, _)| *path != "/console.txt") {
            let mut encoder = GzEncoder::new(*content, Compression::best());
            encoder.read_to_end(&mut gzip).unwrap();
        }
        assert!(gzip.len() < 150_000, "{} compressed bytes", gzip.len());
    }

    /// The policy of the page forbids scripts and styles within it.
    #[test]
    fn the_page_contains_no_script() {
        let page = std::str::from_utf8(CONSOLE[0].1).unwrap();
        assert!(page.contains("src=\"./console.js\""), "{page}");
        for wrong in ["<style", "style=", "onload=", "<script>"] {
            assert!(!page.contains(wrong), "{wrong} in {page}");
        }
    }

    #[test]
    fn the_guides_are_small() {
        let bytes: usize = GUIDES.iter().map(|(_, gzip)| gzip.len()).sum();
        assert!(bytes < 310_000, "{bytes} compressed bytes");
    }

    /// The content policy forbids scripts and styles within a page.
    #[test]
    fn pages_contain_no_scripts() {
        for (path, gzip) in GUIDES.iter().filter(|(path, _)| path.ends_with(".html")) {
            let text = io::read_to_string(GzDecoder::new(*gzip)).unwrap();
            let text = text.replace(r#"<script type="module" blocking="render" src="#, "");
            for wrong in ["<script", "<style", " style=", "onload="] {
                assert!(!text.contains(wrong), "{wrong} in {path}");
            }
        }
    }
}
