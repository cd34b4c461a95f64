//! Renders the guides in `docs/`, lists the console's files, and writes the tables that `src/lib.rs`
//! includes.

use std::env;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;

const CONSOLE: &str = "../../../console/dist";

fn main() -> Result<(), String> {
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("cargo sets OUT_DIR")?);
    list_console(&out).map_err(|error| format!("{CONSOLE}: {error}"))?;
    let files = site::render(Path::new("../../../docs"))?;
    let mut table = String::from("&[\n");
    for file in files {
        for source in &file.sources {
            println!("cargo::rerun-if-changed={}", source.display());
        }
        let packed = out.join(file.path.replace('/', "-") + ".gz");
        compress(&packed, &file.content)
            .map_err(|error| format!("{}: {error}", packed.display()))?;
        let path = &file.path;
        let _ = writeln!(table, "({path:?}, include_bytes!({packed:?})),");
    }
    table.push_str("]\n");
    fs::write(out.join("guides.rs"), table).map_err(|error| format!("guides.rs: {error}"))
}

fn list_console(out: &Path) -> std::io::Result<()> {
    println!("cargo::rerun-if-changed={CONSOLE}");
    let mut rows = Vec::new();
    for folder in ["/", "/chunks/"] {
        for entry in fs::read_dir(format!("{CONSOLE}{folder}"))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                let name = format!("{folder}{}", entry.file_name().display());
                let path = if name == "/index.html" { "/" } else { &name };
                let file = format!("/{CONSOLE}{name}");
                let file = format!("concat!(env!(\"CARGO_MANIFEST_DIR\"), {file:?})");
                rows.push(format!("({path:?}, include_bytes!({file})),\n"));
            }
        }
    }
    rows.sort();
    fs::write(out.join("console.rs"), format!("&[\n{}]\n", rows.concat()))
}

fn compress(path: &Path, content: &[u8]) -> std::io::Result<()> {
    let mut encoder = GzEncoder::new(File::create(path)?, Compression::best());
    encoder.write_all(content)?;
    encoder.finish().map(drop)
}
