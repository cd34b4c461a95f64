//! Files against commands, over several starts.

use std::path::Path;
use std::sync::Arc;

use broker::node::Node;
use broker::topology::UserSpec;
use config::plain_acl::PlainAcl;

use super::*;

const SHOP: &str =
    "accounts:\n- {accessKey: the-shop, secretKey: first-secret, topicPerms: [orders=PUB|SUB]}\n";
const WHITE: &str = "globalWhiteRemoteAddresses: [10.0.0.1, 10.0.0.2]\n";

struct AccountWorld(Topology);

/// `None`: no file is named.
fn config_with(file: Option<&str>) -> ServerConfig {
    let (mut config, mut content) = (ServerConfig::default(), PlainAcl::default());
    if let Some(text) = file {
        content.add(Path::new("f"), text.as_bytes()).unwrap();
        // Some file must be found there.
        config.plain_acl.files = vec!["Cargo.toml".into()];
        content.versions = config.plain_acl.versions().unwrap();
    }
    config.plain_acl.content = Arc::new(content);
    config
}

impl AccountWorld {
    fn new() -> AccountWorld {
        AccountWorld(Node::new(engine::node_config()).topology().clone())
    }

    /// Returns the warnings. A second start changes nothing.
    fn start_with(&mut self, config: &ServerConfig) -> String {
        let planned = AccountChanges::of(&self.0, config).unwrap();
        self.apply(planned.changes);
        assert_eq!(
            AccountChanges::of(&self.0, config).unwrap().changes.len(),
            0
        );
        planned.warnings.join("\n")
    }

    fn start(&mut self, file: &str) -> String {
        self.start_with(&config_with(Some(file)))
    }

    fn apply(&mut self, changes: Vec<(NamespaceId, TopologyChange)>) {
        let Ok(results) = ApplyChanges::apply(&mut self.0, changes);
        assert!(results.iter().all(Result::is_ok), "{results:?}");
    }

    fn command(&mut self, change: TopologyChange) {
        self.apply(vec![(NamespaceId::DEFAULT, change)]);
    }

    fn change_shop(&mut self, change: impl FnOnce(&mut UserSpec)) {
        let known = self.0.user("the-shop").map(|it| (**it).clone());
        let mut user = known.unwrap_or(UserSpec::created("the-shop"));
        change(&mut user);
        self.command(TopologyChange::SetUser(user));
    }

    fn rotate(&mut self) {
        self.change_shop(|it| it.signing_secret = Some(SigningSecret::new("rotated")));
    }

    /// Its secret, its tags and its listed rules.
    fn shop(&self) -> String {
        let subject = AclSubject::find(self.0.scope(NamespaceId::DEFAULT), "the-shop");
        let mut words = Vec::from_iter(subject.secret().map(|it| it.reveal().to_owned()));
        words.extend(
            subject
                .user
                .iter()
                .flat_map(|it| &it.tags)
                .map(ToString::to_string),
        );
        let rules = subject.permission.rules.iter();
        words.extend(
            rules
                .filter(|it| it.layer != AccessLayer::Default)
                .map(entry_line),
        );
        words.join("; ")
    }

    fn white_list(&self) -> String {
        Vec::from_iter(white_list(&self.0)).join(" ")
    }
}

#[test]
fn only_the_changed_part_of_an_account_undoes_a_command() {
    let mut it = AccountWorld::new();
    it.start(SHOP);
    assert_eq!(
        it.shop(),
        "first-secret; acl-account; Custom Topic:orders Pub,Sub Allow"
    );
    it.rotate();
    let news = SHOP.replace(
        "orders=PUB|SUB]",
        "news=DENY], whiteRemoteAddress: '::1,::2'",
    );
    it.start(&news);
    assert_eq!(
        it.shop(),
        "rotated; acl-account; white-address:::1;::2; Custom Topic:news Pub,Sub Deny"
    );
    it.start(
        &SHOP
            .replace("first", "second")
            .replace("}", ", admin: true}"),
    );
    let rules = "Super * Create,Update,Delete Allow; Custom Topic:orders Pub,Sub Allow";
    assert_eq!(
        it.shop(),
        format!("second-secret; acl-account; administrator; {rules}")
    );
    it.rotate();
    it.start("accounts:");
    assert!(it.0.user("the-shop").is_none());
}

#[test]
fn only_a_new_secret_brings_a_deleted_account_back() {
    let mut it = AccountWorld::new();
    it.start(SHOP);
    let name = "the-shop".into();
    it.command(TopologyChange::DeleteUser { name });
    assert_eq!(it.start(SHOP), "");
    assert!(
        it.start(&SHOP.replace("orders", "news"))
            .contains("f:2: account \"the-shop\" stays deleted")
    );
    assert_eq!(it.shop(), "");
    it.start(&SHOP.replace("first", "second"));
    assert_eq!(
        it.shop(),
        "second-secret; acl-account; Custom Topic:orders Pub,Sub Allow"
    );
}

#[test]
fn the_first_file_leaves_the_accounts_of_commands_and_no_file_takes_a_user_with_a_password() {
    let mut it = AccountWorld::new();
    it.rotate();
    assert!(it.start(SHOP).contains("stays as commands have made it"));
    assert_eq!(it.shop(), "rotated; acl-account");

    let mut it = AccountWorld::new();
    it.start("");
    it.change_shop(|user| user.password_hash = "a hash".into());
    assert!(it.start(SHOP).contains("Troika has its own user"));
    it.start("");
    assert!(it.0.user("the-shop").is_some() && it.shop().is_empty());
}

#[test]
fn an_interrupted_change_is_completed() {
    let config = config_with(Some(&format!("{WHITE}{SHOP}")));
    let all = AccountChanges::of(&AccountWorld::new().0, &config)
        .unwrap()
        .changes;
    for count in 0..all.len() {
        let mut it = AccountWorld::new();
        it.apply(all[..count].to_vec());
        it.start_with(&config);
        assert_eq!(
            it.shop(),
            "first-secret; acl-account; Custom Topic:orders Pub,Sub Allow"
        );
        assert_eq!(it.white_list(), "10.0.0.1 10.0.0.2");
        let rest = without_files(&it.0, &config).unwrap();
        assert_eq!((rest.user_count(), white_list(&rest).count()), (0, 0));
    }
}

#[test]
fn the_white_list_follows_file_and_commands_and_ends_with_acl_1() {
    let mut it = AccountWorld::new();
    let file = format!("{WHITE}{}", SHOP.replace("}", ", whiteRemoteAddress: '*'}"));
    it.start(&file);
    it.rotate();
    it.command(set_white_list(&it.0, &["10.0.0.2".into(), "::1".into()]).unwrap());
    it.start(&file.replace("10.0.0.2", "10.0.0.3"));
    assert_eq!(it.white_list(), "::1 10.0.0.3");
    let mut imported = config_with(Some(&file));
    imported.plain_acl.import_only = true;
    for config in [config_with(None), imported] {
        it.start_with(&config);
        assert_eq!(
            (&*it.white_list(), &it.shop()[..15]),
            ("", "rotated; Custom")
        );
        it.start(&file);
        assert_eq!(it.white_list(), "10.0.0.1 10.0.0.2");
        assert!(
            it.shop()
                .starts_with("rotated; acl-account; white-address:*;")
        );
    }
}

#[test]
fn an_account_with_too_many_entries_is_named_and_nothing_changes() {
    let names = Vec::from_iter((0..1100).map(|it| format!("t{it}=PUB")));
    let file = format!(
        "{WHITE}{}",
        SHOP.replace("orders=PUB|SUB", &names.join(","))
    );
    let refused = AccountChanges::of(&AccountWorld::new().0, &config_with(Some(&file)));
    let expected = "f:3: account \"the-shop\": a user has at most 2048 entries";
    assert_eq!(refused.err().unwrap().to_string(), expected);
}
