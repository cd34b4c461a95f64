//! The claims of an access token, in JSON: finding and compiling their scopes ends, in both syntaxes, and gives no tag
//! that the claims or the settings do not have.

use config::logins::OauthConfig;

pub fn run(data: &[u8]) {
    for regex_scopes in [false, true] {
        let config = OauthConfig {
            audience: Some("a".into()),
            scope_claims: vec!["extra".into(), "resource.access.roles".into()],
            aliases: [("all".into(), "a.read:*/{sub} a.write:.*/.*".into())].into(),
            roles: [("watcher".into(), "tag:monitoring".into())].into(),
            details_type: Some("broker".into()),
            regex_scopes,
            ..OauthConfig::default()
        };
        let Ok((tags, _)) = logins::oauth::read_scopes(&config, data) else {
            continue;
        };
        let claims: serde_json::Value = serde_json::from_slice(data).expect("it was read");
        if tags.iter().any(|tag| tag == "administrator") {
            assert!(claims.to_string().contains("administrator"));
        }
    }
}
