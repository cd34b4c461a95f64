//! `io_threads`: how many threads read, write and run TLS for clients.

use super::ServerConfig;

/// More would wait for the one thread that decides.
const DEFAULT_MAX: usize = 8;

impl ServerConfig {
    /// The configured number, or the default for the cores that this process may use.
    pub fn io_thread_count(&self) -> usize {
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        self.io_threads.unwrap_or_else(|| default_for(cores()))
    }
}

/// The deciding thread and the log need a core each.
fn default_for(cores: usize) -> usize {
    match cores {
        ..=2 => 0,
        _ => DEFAULT_MAX.min(cores / 2),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_default_follows_the_cores() {
        let counts = [1, 2, 3, 4, 8, 16, 96].map(default_for);
        assert_eq!(counts, [0, 0, 1, 2, 4, 8, 8]);
    }

    #[test]
    fn the_number_is_limited() {
        let parse = |text| ServerConfig::parse(Path::new("troika.toml"), text, [], []);
        assert_eq!(parse("io_threads = 64").unwrap().io_thread_count(), 64);
        let refused = parse("io_threads = 65").unwrap_err().to_string();
        assert!(refused.contains("from 0 to 64"), "{refused}");
    }
}
