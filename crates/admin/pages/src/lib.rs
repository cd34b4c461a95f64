//! The files of the console and the guides, inside the binary. `troika` passes them to the HTTP API, so
//! that an edit of one compiles only these two crates.

/// Path and content of each file of the console. They are built from `console/` and committed, so that
/// the server needs no Node.js to be built.
pub static CONSOLE: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/console.rs"));

/// Path below `/docs/` and content of each file of the guides, which `build.rs` renders from `docs/` and
/// compresses with gzip.
pub static GUIDES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/guides.rs"));

#[cfg(test)]
mod tests {
    use std::io::{self, Read};

    use flate2::Compression;
    use flate2::read::{GzDecoder, GzEncoder};

    use super::*;

    /// What a browser loads before it shows the overview. It loads the other files on demand.
    const FIRST_LOAD: [&str; 4] = ["/", "/console.js", "/console.css", "/icon.svg"];

    fn console_file(path: &str) -> &'static str {
        let found = CONSOLE.iter().find(|(own, _)| *own == path);
        std::str::from_utf8(found.unwrap_or_else(|| panic!("no file {path}")).1).unwrap()
    }

    fn compressed_bytes(path: &str) -> usize {
        let mut encoder = GzEncoder::new(console_file(path).as_bytes(), Compression::best());
        encoder.read_to_end(&mut Vec::new()).unwrap()
    }

    fn files_on_demand() -> impl Iterator<Item = &'static str> {
        let paths = CONSOLE.iter().map(|(path, _)| *path);
        paths.filter(|path| !FIRST_LOAD.contains(path))
    }

    #[test]
    fn the_first_load_is_small() {
        let bytes: usize = FIRST_LOAD.map(compressed_bytes).iter().sum();
        assert!(bytes < 110_000, "{bytes} compressed bytes");
    }

    #[test]
    fn the_files_on_demand_are_small() {
        let bytes: usize = files_on_demand().map(compressed_bytes).sum();
        assert!(bytes < 175_000, "{bytes} compressed bytes");
        for path in files_on_demand() {
            let bytes = compressed_bytes(path);
            assert!(bytes < 32_000, "{path} has {bytes} compressed bytes");
        }
    }

    /// A merge can leave the chunk of an older build.
    #[test]
    fn each_chunk_is_loaded_by_a_script() {
        for path in files_on_demand() {
            let name = path.rsplit('/').next().unwrap();
            let mut all = CONSOLE.iter().map(|(other, _)| console_file(other));
            assert!(all.any(|text| text.contains(name)), "nothing loads {path}");
        }
    }

    /// The policy of the page forbids scripts and styles within it.
    #[test]
    fn the_page_contains_no_script() {
        let page = console_file("/");
        assert!(page.contains("src=\"./console.js\""), "{page}");
        for wrong in ["<style", "style=", "onload=", "<script>"] {
            assert!(!page.contains(wrong), "{wrong} in {page}");
        }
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
