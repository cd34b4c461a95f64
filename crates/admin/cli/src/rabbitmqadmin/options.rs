//! The options of `rabbitmqadmin`, from its command line, its variables and its configuration file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::commands_2::{self, Command2, CommandOption};
use super::requests;

pub(super) const USAGE: &str = "\
Usage: rabbitmqadmin [OPTIONS] COMMAND

  -H, --host HOST          [default: localhost]
  -P, --port PORT          [default: 15672]
  -U, --base-uri URL       in place of both
      --use-tls            [default port: 15671]
      --tls-ca-cert-file FILE
      --timeout SECONDS    [default: 120, in version 2: 60]
      --path-prefix PATH   precedes /api
  -V, --vhost NAME         [default: all for lists, else /]
  -u, --username NAME      [default: guest]
  -p, --password TEXT      [default: guest]
  -f, --format FORMAT      table, tsv, bash, raw_json or pretty_json, in version 1 [default: table]
      --table-style STYLE  borderless, in version 2; any other has a frame
      --non-interactive    print lists of version 2, without frame and labels
  -c, --config FILE        [default: ~/.rabbitmqadmin.conf]
  -N, --node SECTION       of that file [default: default]
  -q, --quiet              print only results
      --partial            accept an import that RabbitMQ would do otherwise, or an export without secret keys";

/// The spellings of an option, its key in the file, and the end of its variable.
#[rustfmt::skip]
const OPTIONS: [(&str, &str, &str); 18] = [
    ("-H --host --hostname", "hostname", "TARGET_HOST"),
    ("-P --port", "port", "TARGET_PORT"),
    ("-U --base-uri", "base_uri", "BASE_URI"),
    ("--path-prefix", "path_prefix", "API_PATH_PREFIX"),
    ("-V --vhost", "vhost", "TARGET_VHOST"),
    ("-u --username", "username", "USERNAME"),
    ("-p --password", "password", "PASSWORD"),
    ("-f --format", "format", ""),
    ("-c --config", "config", "CONFIG_FILE_PATH"),
    ("-N --node", "node", "NODE_ALIAS"),
    ("--tls-ca-cert-file", "ca_certificate_bundle_path", ""),
    ("--timeout", "timeout", "TIMEOUT"),
    ("--table-style", "table_style", "TABLE_STYLE"),
    ("--use-tls", "tls", "USE_TLS"),
    ("-q --quiet", "quiet", "QUIET_MODE"),
    ("--non-interactive", "non_interactive", "NON_INTERACTIVE_MODE"),
    ("--partial", "partial", ""),
    ("", DECLARE_VHOST, ""),
];
/// The keys of the options without a value.
const SWITCHES: [&str; 4] = ["tls", "quiet", "non_interactive", "partial"];
const VARIABLE_PREFIX: &str = "RABBITMQADMIN_";
const DECLARE_VHOST: &str = "declare_vhost";

#[derive(Default)]
pub(super) struct AdminOptions {
    values: BTreeMap<&'static str, String>,
    /// The command. In version 1, its arguments follow.
    pub words: Vec<String>,
    /// `None` in version 1.
    pub command_2: Option<&'static Command2>,
    /// The options of that command, by name.
    pub arguments: BTreeMap<&'static str, String>,
}

impl AdminOptions {
    /// Options may stand anywhere, but those that `find` knows for a command belong to it once it is named.
    fn of_line(
        words: &[String],
        find: fn(&[String]) -> Option<&'static Command2>,
    ) -> Result<AdminOptions, String> {
        let mut options = AdminOptions::default();
        let mut rest = words.iter();
        while let Some(word) = rest.next() {
            if word == "-h" || word == "--help" {
                options.words.insert(0, "help".into());
                continue;
            } else if !word.starts_with('-') {
                options.words.push(word.clone());
                continue;
            }
            let (name, attached) = split_option(word);
            let mut own = find(&options.words)
                .into_iter()
                .flat_map(CommandOption::all_of);
            let common = OPTIONS
                .iter()
                .find(|it| it.0.split(' ').any(|it| it == name));
            let (values, key, is_switch) = match (own.find(|it| it.is_written(name)), common) {
                (Some(own), _) => (&mut options.arguments, own.name(), own.is_switch),
                (None, Some(it)) => (&mut options.values, it.1, SWITCHES.contains(&it.1)),
                (None, None) => return Err(unknown_option(&options.words, name)),
            };
            let value = match (is_switch, attached) {
                (true, None) => Some("true"),
                (true, Some(_)) => return Err(format!("{name} takes no value")),
                (false, _) => attached.or_else(|| rest.next().map(String::as_str)),
            };
            let value = value.ok_or_else(|| format!("{word} needs a value"))?;
            values.insert(key, value.to_owned());
        }
        Ok(options)
    }

    /// Options override variables, and these the file.
    pub fn parse(words: &[String]) -> Result<AdminOptions, String> {
        let mut options = AdminOptions::of_line(words, commands_2::find)?;
        if options.words.len() > 2 && options.words[0] != "help" && !options.arguments.is_empty() {
            options = AdminOptions::of_line(words, |_| None)?;
        }
        for (_, key, variable) in OPTIONS.into_iter().filter(|it| !it.2.is_empty()) {
            if let Ok(value) = std::env::var(format!("{VARIABLE_PREFIX}{variable}")) {
                options.values.entry(key).or_insert(value);
            }
        }
        let home = std::env::var_os("HOME");
        let usual = home.map(|home| Path::new(&home).join(".rabbitmqadmin.conf"));
        let named = options.value("config").map(PathBuf::from);
        match named.or(usual.filter(|file| file.is_file())) {
            Some(file) => config::text_file::read(&file)
                .map_err(|error| error.to_string())
                .and_then(|text| options.add_file(&text))
                .map_err(|why| format!("{}: {why}", file.display()))?,
            None if options.value("node").is_some() => {
                return Err(
                    "--node names a section of a configuration file, and there is none".into(),
                );
            }
            None => {}
        }
        if options.value("base_uri").is_some_and(|it| it.contains('@')) {
            return Err("give the login with --username and --password, not in the URL".into());
        }
        let is_off = |it: &str| it.is_empty() || it.eq_ignore_ascii_case("false");
        if !options.is_on("tls") && !options.value("tls").is_none_or(is_off) {
            return Err("tls and RABBITMQADMIN_USE_TLS must be true or false".into());
        }
        if let [verb, kind] = &options.words[..] {
            let is_plain = options.arguments.is_empty() && !options.is_on("non_interactive");
            // Version 2 prints them, where version 1 would write a file of that name.
            let is_export = verb == "export" && kind == "definitions";
            let is_first = is_plain && !is_export && requests::is_complete(verb, kind);
            options.command_2 = commands_2::find(&options.words).filter(|_| !is_first);
        }
        if options.command_2.is_some() && options.value("format").is_some_and(|it| it != "table") {
            return Err("--format belongs to the commands of version 1".into());
        }
        Ok(options)
    }

    fn add_file(&mut self, text: &str) -> Result<(), String> {
        let named = self.value("node").map(str::to_owned);
        let heading = format!("[{}]", named.as_deref().unwrap_or("default"));
        // Version 2 has TOML, in which texts have quotes.
        let is_toml = toml::from_str::<toml::Table>(text).is_ok();
        let mut lines = text.lines().map(str::trim);
        if !lines.any(|line| line == heading) && named.is_some() {
            return Err(format!("it has no section {heading}"));
        }
        let section = lines.take_while(|line| !line.starts_with('['));
        for line in section.filter(|line| !line.is_empty() && !line.starts_with(['#', ';'])) {
            let (name, value) = line.split_once(['=', ':']).ok_or("a line has no value")?;
            let (name, value) = (name.trim(), value.trim());
            let parsed = toml::from_str::<toml::Table>(line).ok().filter(|_| is_toml);
            let value = match parsed.as_ref().and_then(|it| it.get(name)) {
                Some(toml::Value::String(text)) => text.as_str(),
                _ if is_toml => value.split('#').next().unwrap_or(value).trim(),
                _ => value,
            };
            let (name, value) = match (name, value) {
                ("ssl", "False") | ("verbose", "false") | ("scheme", "http") | ("tls", "false") => {
                    continue;
                }
                ("scheme", "https") => ("tls", "true"),
                ("virtual_host", _) => ("vhost", value),
                other => other,
            };
            let key = OPTIONS.iter().map(|it| it.1).find(|key| *key == name);
            let key = key.ok_or_else(|| format!("Troika's rabbitmqadmin has no setting {name}"))?;
            self.values.entry(key).or_insert_with(|| value.to_owned());
        }
        Ok(())
    }

    pub fn value(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    pub fn is_on(&self, key: &str) -> bool {
        self.value(key)
            .is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    pub fn timeout(&self) -> Result<Duration, String> {
        let usual = self.command_2.map_or("120", |_| "60");
        let seconds = self.value("timeout").unwrap_or(usual).parse::<u32>();
        let seconds = seconds.map_err(|_| "--timeout must be a number of seconds")?;
        Ok(Duration::from_secs(seconds.into()))
    }

    pub fn host(&self) -> &str {
        self.value("hostname").unwrap_or("localhost")
    }

    /// What precedes `/api` in a URL.
    pub fn origin(&self) -> String {
        let base = self.value("base_uri");
        let is_secure = self.is_on("tls") || base.is_some_and(|it| it.starts_with("https:"));
        let (scheme, usual_port) = if is_secure {
            ("https", "15671")
        } else {
            ("http", "15672")
        };
        let port = self.value("port").unwrap_or(usual_port);
        let mut prefix = self.value("path_prefix").unwrap_or_default();
        if self.command_2.is_some() {
            // There the prefix includes it.
            prefix = prefix.trim_end_matches("/api");
        }
        if let Some(base) = base {
            let base = base.trim_end_matches('/').trim_end_matches("/api");
            let mut base = if is_secure {
                base.replacen("http:", "https:", 1)
            } else {
                base.into()
            };
            let start = base.find("://").map_or(0, |at| at + "://".len());
            let end = base[start..].find('/').map_or(base.len(), |at| start + at);
            if base[..end].ends_with(']') || !base[start..end].contains(':') {
                base.insert_str(end, &format!(":{usual_port}"));
            }
            return base + prefix;
        }
        match self.host() {
            host if host.contains(':') => format!("{scheme}://[{host}]:{port}{prefix}"),
            host => format!("{scheme}://{host}:{port}{prefix}"),
        }
    }

    pub fn login(&self) -> (&str, &str) {
        let or_guest = |key: &str| self.value(key).unwrap_or("guest");
        (or_guest("username"), or_guest("password"))
    }

    /// `None` stands for all.
    pub fn vhost(&self) -> Option<&str> {
        self.value("vhost").filter(|name| !name.is_empty())
    }

    /// The virtual host of a command that concerns one object.
    pub fn changed_vhost(&self) -> &str {
        self.vhost().or(self.value(DECLARE_VHOST)).unwrap_or("/")
    }

    pub fn format(&self) -> &str {
        self.value("format").unwrap_or("table")
    }
}

/// The name of an option, and its value if the same word has it.
fn split_option(word: &str) -> (&str, Option<&str>) {
    if word.starts_with("--") {
        word.split_once('=')
            .map_or((word, None), |(name, value)| (name, Some(value)))
    } else {
        let (name, value) = word.split_at_checked(2).unwrap_or((word, ""));
        (name, Some(value).filter(|value| !value.is_empty()))
    }
}

/// `words` precede the option.
fn unknown_option(words: &[String], name: &str) -> String {
    match words {
        [verb, kind]
            if commands_2::find(words).is_none()
                && verb != "show"
                && !requests::is_complete(verb, kind) =>
        {
            requests::unknown(&words.join(" "))
        }
        _ => format!(
            "Troika's rabbitmqadmin has no option {name} here. `rabbitmqadmin help` lists its options"
        ),
    }
}
