use std::fs;
use std::os::unix::fs::symlink;

use tempfile::TempDir;

use super::*;
use crate::ServerConfig;

/// A folder of ActiveMQ. In texts, `~` stands for it.
struct XmlFolder(TempDir);

impl XmlFolder {
    fn new() -> XmlFolder {
        XmlFolder(tempfile::tempdir().unwrap())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text.replace('~', self.0.path().to_str().unwrap())).unwrap();
        path
    }

    /// The data directory, what happens beside another broker, and all that is not simply taken.
    fn summary(&self, config: Result<ServerConfig, crate::ConfigError>) -> String {
        let text = config.map_or_else(
            |error| error.to_string(),
            |config| {
                let store = config.foreign.activemq_store.as_ref();
                let role = store.map_or("alone", |it| {
                    ["waits", "fails"][usize::from(it.fails_if_locked)]
                });
                let keys = config.foreign.keys.iter();
                let keys =
                    keys.filter(|key| matches!(key.outcome, Changed(_) | KeyOutcome::Omitted(_)));
                let said = keys.map(ToString::to_string).chain(config.warnings.clone());
                format!(
                    "{} {role}; {}",
                    config.data_dir.0.display(),
                    String::from_iter(said)
                )
            },
        );
        text.replace(self.0.path().to_str().unwrap(), "~")
    }

    /// As `troika activemq` reads it, with this `troika.toml`.
    fn start(&self, attributes: &str, store: &str, own: &str) -> String {
        let xml = format!(
            "<broker {attributes}><persistenceAdapter>{store}</persistenceAdapter></broker>"
        );
        let file = self.write("conf/activemq.xml", &xml);
        let flag = ConfigOverride {
            key: "activemq.file",
            value: file.to_str().unwrap().into(),
        };
        self.summary(ServerConfig::parse(
            Path::new("troika.toml"),
            own,
            [],
            [flag],
        ))
    }
}

#[track_caller]
fn check(summary: &str, expected: &str) {
    let (start, part) = expected.split_once('…').unwrap_or((expected, ""));
    assert!(
        summary.starts_with(start) && summary.contains(part),
        "{summary}"
    );
    assert!(
        expected.contains('…') || summary.trim_end() == expected,
        "{summary}"
    );
}

#[test]
fn each_spelling_of_a_store_is_shared_or_reported() {
    let locked =
        |locker: &str| format!("<kahaDB directory='/s'><locker>{locker}</locker></kahaDB>");
    let several = |outer: &str| {
        format!(
            "<mKahaDB {outer}><filteredPersistenceAdapters><filteredKahaDB><persistenceAdapter>\
             <kahaDB directory='/inner'/></persistenceAdapter></filteredKahaDB></filteredPersistenceAdapters></mKahaDB>"
        )
    };
    let bean = "<bean class='org.apache.activemq.store.kahadb.KahaDBPersistenceAdapter'>\
                <property name='directory' value='/s'/></bean>";
    let (shared, alone) = ("/s/troika waits;", "~/data/troika alone;");
    for (attributes, store, expected) in [
        ("", "", alone),
        ("dataDirectory='/d'", "<kahaDB directory='/s'/>", shared),
        (
            "",
            "<kahaDB directory='${activemq.data}/kahadb'/>",
            "~/data/kahadb/troika waits;",
        ),
        ("", "<kahaDB directory=' file:///s/ '/>", shared),
        ("", "<kahaDB directory='file:${none:/s}'/>", shared),
        ("", "<levelDB directory='/s'/>", shared),
        ("", "<kahaPersistenceAdapter dir='/s'/>", shared),
        ("", "<amqPersistenceAdapter directory='/s'/>", shared),
        ("", bean, shared),
        (
            "",
            &several("directory='/s'"),
            "/s/troika waits; …the first directory",
        ),
        ("", &several(""), "/inner/troika waits;"),
        (
            "dataDirectory='/d'",
            "",
            "/d/localhost/KahaDB/troika waits;",
        ),
        (
            "dataDirectory='/d' brokerName='b'",
            "<kahaDB/>",
            "/d/b/KahaDB/troika waits;",
        ),
        (
            "",
            "<kahaDB/>",
            "~/data/troika alone; …neither master nor slave",
        ),
        (
            "",
            "<kahaDB directory='${none}'/>",
            "~/data/troika alone; …defines none, so this broker",
        ),
        (
            "",
            "<kahaDB directory='s'/>",
            "/…the path is relative, and means /",
        ),
        ("dataDirectory='/d'", "<memoryPersistenceAdapter/>", alone),
        ("persistent='false'", "<kahaDB directory='/s'/>", alone),
        (
            "",
            "<kahaDB directory='/s' useLock='false'/>",
            "/s/troika waits; …always locks",
        ),
        (
            "",
            "<kahaDB directory='/s' failIfLocked='true'/>",
            "/s/troika fails;",
        ),
        (
            "",
            "<kahaDB directory='/s' failIfDatabaseIsLocked='true'/>",
            "/s/troika fails;",
        ),
        (
            "",
            &locked("<shared-file-locker lockAcquireSleepInterval='5'/>"),
            shared,
        ),
        (
            "",
            &locked("<shared-file-locker failIfLocked='true'/>"),
            "/s/troika fails;",
        ),
        (
            "",
            &locked("<shared-file-locker directory='/l'/>"),
            "…refused: the lock is always in",
        ),
        (
            "",
            &locked("<lease-database-locker/>"),
            "…refused: Troika takes no lock in a database",
        ),
        ("", &locked("<bean class='a.Mine'/>"), "…<bean> is refused"),
        (
            "",
            "<replicatedLevelDB directory='/s'/>",
            "…two nodes in cluster.nodes",
        ),
        (
            "",
            "<jdbcPersistenceAdapter/>",
            "…two nodes in cluster.nodes",
        ),
    ] {
        check(&XmlFolder::new().start(attributes, store, ""), expected);
    }
}

#[test]
fn own_settings_and_the_start_script_move_the_data() {
    let (folder, store) = (XmlFolder::new(), "<kahaDB directory='${activemq.data}/k'/>");
    let cluster = "cluster = { nodes = ['a', 'b', 'c'], advertise = 'a', secret_file = 's' }";
    check(
        &folder.start("", store, "data_dir = '/own'"),
        "/own alone; …is no slave of this one",
    );
    check(
        &folder.start("", store, "data_dir = '/own'\nstandby = true"),
        "/own alone;",
    );
    check(&folder.start("", store, cluster), "~/data/troika alone;…");
    let script = "export ACTIVEMQ_DATA=\"$ACTIVEMQ_BASE/nfs\" # both\nif false; then\n  ACTIVEMQ_DATA=/no\nfi";
    folder.write("bin/env", script);
    check(&folder.start("", store, ""), "~/nfs/k/troika waits;");
}

#[test]
fn serve_leaves_the_store_of_a_trial_and_a_guessed_one() {
    let folder = XmlFolder::new();
    let xml = "<broker><persistenceAdapter><kahaDB directory='${activemq.data}/k'/></persistenceAdapter></broker>";
    let (file, elsewhere) = (
        folder.write("conf/activemq.xml", xml),
        folder.write("etc/a.xml", xml),
    );
    let trial = folder.write("troika.toml", "activemq.file = '~/conf/activemq.xml'");
    let serve = |file: &Path| folder.summary(ServerConfig::load(Some(file), [], []));
    check(&serve(&trial), "~/data/k/troika waits;");
    check(
        &serve(&elsewhere),
        "troika-data alone; …in no folder of ActiveMQ",
    );
    folder.write("data/k/db.data", "");
    check(&serve(&trial), "troika-data alone; …left to ActiveMQ");
    check(
        &serve(&file),
        "~/data/k/troika waits; ~/data/k has ActiveMQ's data…",
    );
}

#[test]
fn a_relative_store_stays_where_it_was_and_a_missing_one_is_reported() {
    let folder = XmlFolder::new();
    for name in ["data/troika.log", "first/k/lock", "first/k/troika/node"] {
        folder.write(name, "");
    }
    symlink(folder.path("first/k/troika"), folder.path("data/troika")).unwrap();
    check(
        &folder.start("", "<kahaDB directory='../k'/>", ""),
        "~/first/k/troika waits; …",
    );
    assert!(
        !folder
            .start("", "<kahaDB directory='other'/>", "")
            .starts_with('~')
    );
    fs::remove_dir_all(folder.path("first")).unwrap();
    let summary = folder.start("", "<kahaDB directory='~/first/k'/>", "");
    check(&summary, "~/first/k/troika waits; …is not mounted");
}

#[test]
fn containers_with_a_volume_of_activemq_wait_for_each_other() {
    let folder = XmlFolder::new();
    for (dir, expected) in [
        ("activemq/data/troika", "waits"),
        ("kahadb/troika", "waits"),
        ("a", "alone"),
    ] {
        let variables = [(crate::IMAGE_VARIABLE, "own"), ("TROIKA__DATA_DIR", dir)];
        let variables =
            variables.map(|(name, it)| (name.into(), folder.path(it).display().to_string()));
        let config = ServerConfig::parse(Path::new("troika.toml"), "", variables, []);
        check(&folder.summary(config), &format!("~/{dir} {expected};…"));
    }
}
