//! Downloads the package of a suite and builds its tests, as entries of the [`crate::cache`].

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{ALL, PackageSuite, Registry};
use crate::cache::CacheEntry;
use crate::paths;
use crate::toolchain::{self, ScenarioNeed, captured, quiet};

/// Cargo's settings for the cheapest build. They override the profiles of the packages.
const CARGO_SETTINGS: [&str; 8] = [
    "build.incremental=false",
    "profile.dev.debug=false",
    "profile.dev.opt-level=0",
    "profile.test.debug=false",
    "profile.test.opt-level=0",
    // Only the package under test keeps its assertions.
    "profile.dev.package.'*'.debug-assertions=false",
    "profile.dev.package.'*'.overflow-checks=false",
    "profile.dev.package.'*'.opt-level=0",
];

/// The file of an entry with the paths of the test programs, one on each line.
const PROGRAMS: &str = "programs";

pub struct InstalledSuite {
    /// The unpacked package.
    pub source: PathBuf,
    /// The compiled tests; none for Python.
    pub programs: Vec<PathBuf>,
}

impl PackageSuite {
    /// Downloads the package and builds its tests, unless the cache has them.
    pub fn install(&self) -> Result<InstalledSuite, String> {
        let entry = CacheEntry::foreign(&self.directory(), self.package);
        let source = entry.fill(|into| self.download(into))?;
        let source = source.join(self.directory());
        let programs = match self.registry {
            Registry::Crates => self.build_crate(&source)?,
            Registry::Go => self.build_go_module(&source)?,
            Registry::Python => Vec::new(),
        };
        Ok(InstalledSuite { source, programs })
    }

    /// The name of the package's directory, as its registry has it.
    fn directory(&self) -> String {
        match self.registry {
            Registry::Crates | Registry::Python => format!("{}-{}", self.package, self.version),
            Registry::Go => format!("{}@{}", self.name(), self.version),
        }
    }

    fn download(&self, into: &Path) -> Result<(), String> {
        match self.registry {
            Registry::Crates => self.copy_from(&mut self.describe_crate(into)?, into),
            Registry::Go => {
                let module = format!("{}@{}", self.package, self.version);
                let words = ["mod", "download", "-json", &module];
                self.copy_from(toolchain::go().args(words), into)
            }
            Registry::Python => self.unpack_python_source(into),
        }
    }

    /// A command that downloads the crate as a dependency, and prints where it is.
    fn describe_crate(&self, dir: &Path) -> Result<Command, String> {
        let user = dir.join("fetch");
        let text = format!(
            "[package]\nname = \"fetch\"\nedition = \"2024\"\n\n[workspace]\n\n\
             [dependencies]\n{} = {{ version = \"={}\", default-features = false }}\n",
            self.package, self.version
        );
        let shown = |error| format!("{}: {error}", user.display());
        fs::create_dir_all(user.join("src")).map_err(shown)?;
        fs::write(user.join("src/lib.rs"), "").map_err(shown)?;
        fs::write(user.join("Cargo.toml"), text).map_err(shown)?;
        let mut metadata = rust_tool("cargo");
        metadata.args(["metadata", "--format-version=1", "--manifest-path"]);
        metadata.arg(user.join("Cargo.toml"));
        Ok(metadata)
    }

    /// Copies the package from the cache of its tool. `download` prints JSON with a path in the
    /// package's directory.
    fn copy_from(&self, download: &mut Command, into: &Path) -> Result<(), String> {
        let described = toolchain::download(download)?;
        let cached = described
            .split('"')
            .map(Path::new)
            .filter(|path| path.is_absolute())
            .flat_map(Path::ancestors)
            .find(|path| path.ends_with(self.directory()))
            .ok_or_else(|| format!("{download:?} does not find the package"))?;
        // The cache of Go can be read-only.
        let mut copy = Command::new("cp");
        copy.args(["-r", "--no-preserve=mode"]);
        quiet(copy.arg(cached).arg(into))
    }

    fn unpack_python_source(&self, into: &Path) -> Result<(), String> {
        let packages = ScenarioNeed::PythonPackages.installed()?;
        toolchain::download(
            toolchain::python(&packages)?
                .args(["-m", "pip", "download", "--quiet", "--no-deps"])
                .args(["--no-binary", self.package, "--dest"])
                .arg(into)
                .arg(format!("{}=={}", self.package, self.version)),
        )?;
        let archive = format!("{}.tar.gz", self.directory());
        let unpack = ["-m", "tarfile", "-e", &archive, "."];
        quiet(toolchain::python(&packages)?.args(unpack).current_dir(into))
    }

    fn build_go_module(&self, source: &Path) -> Result<Vec<PathBuf>, String> {
        let name = format!("{}-tests", self.name());
        // With several packages, Go fills a directory.
        let has_several = self.go_packages().count() > 1;
        let output = if has_several { "tests/" } else { "tests" };
        let built = CacheEntry::foreign(&name, (source, self.build)).fill(|into| {
            let mut go = toolchain::go();
            go.args(["test", "-c", "-vet=off"]).args(self.build);
            go.arg("-o").arg(into.join(output));
            toolchain::download(go.current_dir(source)).map(drop)
        })?;
        let program = |package: &str| {
            let last = package.rsplit('/').next().unwrap_or(package);
            built.join(format!("{output}{last}.test"))
        };
        Ok(match has_several {
            true => self.go_packages().map(program).collect(),
            false => vec![built.join(output)],
        })
    }

    /// All crates share one target directory, which cargo locks during a build. Their tests run without
    /// cargo, so that one suite can run while the next one is built.
    fn build_crate(&self, source: &Path) -> Result<Vec<PathBuf>, String> {
        // With the versions in the key, no checkout replaces a program that another one runs.
        let crates = ALL
            .iter()
            .filter(|suite| suite.registry == Registry::Crates);
        let builds: Vec<_> = crates
            .map(|suite| (suite.directory(), suite.build))
            .collect();
        let compiler = captured(rust_tool("rustc").arg("-vV"))?;
        let target = CacheEntry::foreign("rust-suites", (builds, compiler, CARGO_SETTINGS)).path();
        let name = format!("{}-tests", self.name());
        let built = CacheEntry::foreign(&name, (source, &target)).fill(|into| {
            let mut cargo = rust_tool("cargo");
            cargo.args(["test", "--locked", "--no-run", "--message-format=json"]);
            cargo.args(CARGO_SETTINGS.map(|setting| format!("--config={setting}")));
            cargo.arg("--manifest-path").arg(source.join("Cargo.toml"));
            let said = captured(cargo.arg("--target-dir").arg(&target).args(self.build))?;
            let mut programs: Vec<&str> = said.lines().filter_map(test_program).collect();
            programs.sort();
            fs::write(into.join(PROGRAMS), programs.join("\n"))
                .map_err(|error| format!("{}: {error}", into.display()))
        })?;
        let programs = fs::read_to_string(built.join(PROGRAMS));
        let programs = programs.map_err(|error| format!("{}: {error}", built.display()))?;
        Ok(programs.lines().map(PathBuf::from).collect())
    }
}

/// It runs in the checkout, which names the version of Rust. In the directory of a package, its
/// `.cargo/config.toml` may ask for optimized dependencies, whose build takes minutes.
fn rust_tool(name: &str) -> Command {
    let mut tool = Command::new(name);
    tool.current_dir(paths::root());
    tool
}

/// The path in a message of cargo that says that a program with tests is built.
fn test_program(message: &str) -> Option<&str> {
    let (_, profile) = message.split_once(r#""profile":{"#)?;
    let (profile, rest) = profile.split_once('}')?;
    let (_, path) = rest.split_once(r#""executable":""#)?;
    profile
        .contains(r#""test":true"#)
        .then(|| path.split('"').next())?
}
