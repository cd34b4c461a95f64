use super::*;
use crate::logins::ldap::SearchScope;

const PLUGIN: &str = "<jaasAuthenticationPlugin configuration='shop'/>";
const FILES: &str = "org.apache.activemq.jaas.PropertiesLoginModule";
const LDAP: &str = r#"org.apache.activemq.jaas.LDAPLoginModule FLAG debug=true
    initialContextFactory=com.sun.jndi.ldap.LdapCtxFactory connectionURL="ldap://a:10389/dc=x%20y ldap://b/dc=x%20y"
    connectionUsername="CORP\\mq" connectionPassword="se\"same" connectionProtocol="" authentication=simple
    userBase="ou=User" userSearchMatching="(uid={0})" userSearchSubtree=false
    roleBase="ou=Group" roleName=cn roleSearchMatching="(member=uid={1})" roleSearchSubtree=true;"#;

fn files(login: &str) -> [(&str, &str); 3] {
    [("login.config", login), ("user", "ann=a"), ("group", "")]
}

fn domain(modules: &str, flag: &str) -> String {
    format!("shop {{ {} }};", modules.replace("FLAG", flag))
}

#[test]
fn the_options_of_the_module_become_settings() {
    let ldap = config(&with_plugins(PLUGIN), &files(&domain(LDAP, "required")))
        .logins
        .ldap;
    let servers = Vec::from_iter(ldap.servers.iter().map(ToString::to_string));
    assert_eq!(servers, ["ldap://a:10389", "ldap://b"]);
    assert_eq!(ldap.search_dn.unwrap(), "CORP\\mq");
    assert_eq!(ldap.search_password.unwrap().0, "se\"same");
    assert_eq!(ldap.user_base.unwrap(), "ou=User,dc=x y");
    assert_eq!(
        (ldap.user_scope, ldap.group_scope),
        (SearchScope::One, SearchScope::Subtree)
    );
    assert_eq!(ldap.group_filter.to_string(), "(member=uid=${username})");
    assert!(!ldap.nested_groups && ldap.groups[0].tags == ["activemq-only"]);
    let encrypted = LDAP.replace("LDAPLogin", "EncryptableLDAPLogin");
    let encrypted = encrypted.replace(r#"se\"same"#, "ENC(jJMhoHFVlANgzdG0MfXoUA==)");
    let found = config(
        &with_plugins(PLUGIN),
        &files(&domain(&encrypted, "required")),
    );
    assert_eq!(found.logins.ldap.search_password.unwrap().0, "sésame");
}

#[test]
fn a_certificate_replaces_no_password_of_the_directory() {
    let found = config(&with_plugins(PLUGIN), &files(&domain(LDAP, "required")));
    assert_eq!(found.tls.cert_login_listeners, Some(Vec::new()));
}

#[test]
fn modules_are_a_chain_if_any_of_them_suffices() {
    for (modules, flag, expected) in [
        (LDAP.to_owned(), "required", ["internal", "ldap"]),
        (
            format!("{LDAP} {FILES} required;"),
            "sufficient",
            ["ldap", "internal"],
        ),
        (
            format!("{FILES} sufficient; {LDAP}"),
            "requisite",
            ["internal", "ldap"],
        ),
    ] {
        let chain = config(&with_plugins(PLUGIN), &files(&domain(&modules, flag)))
            .logins
            .chain();
        assert_eq!(
            Vec::from_iter(chain.iter().map(ToString::to_string)),
            expected
        );
    }
    for (modules, expected) in [
        (format!("{LDAP} {FILES} required;"), "`sufficient`"),
        (
            format!("{} {LDAP}", LDAP.replace("FLAG", "sufficient")),
            "one module of each kind",
        ),
        (LDAP.replace("=simple", "=GSSAPI"), "simple or none"),
        (
            LDAP.replace("userSearchMatching", "reload"),
            "needs the option userSearchMatching",
        ),
        (
            LDAP.replace("debug", "roleAttribute"),
            "its option roleAttribute",
        ),
        (
            LDAP.replace(r#"se\"same"#, "ENC(sesame)"),
            "EncryptableLDAPLoginModule",
        ),
    ] {
        let text = refusal(&with_plugins(PLUGIN), &files(&domain(&modules, "required")));
        assert!(text.contains(expected), "{text}");
    }
}
