use std::path::Path;

use super::*;
use crate::ServerConfig;

const SERVER: &str = "[logins.ldap]\nservers = 'ldap://dc'\n";

fn parse(text: &str) -> Result<LdapConfig, String> {
    let config = ServerConfig::parse(Path::new("troika.toml"), text, [], []);
    config.map(|it| it.logins.ldap).map_err(|it| it.to_string())
}

/// `name` is that of a file of RabbitMQ.
fn translate(name: &str, text: &str) -> Result<LdapConfig, String> {
    let translated = crate::foreign::rabbitmq::translate_text(Path::new(name), text, |_| None);
    let translated = translated.map_err(|it| it.to_string())?;
    translated.check().map_err(|it| it.to_string())?;
    parse(&translated.to_toml())
}

#[test]
fn mistakes_are_named() {
    let base = "user_base = 'dc=x'\n";
    for (text, expected) in [
        ("", "user_base or user_dn must be set"),
        ("user_dn = 'cn=ann'", "user_dn must contain ${username}"),
        ("user_dn = 'cn=${user}'", "no variable ${user}"),
        (
            "user_dn = 'cn=${username},ou=${vhost}'",
            "cannot have ${vhost}",
        ),
        (
            &format!("{base}user_filter = '(uid=*)'"),
            "user_filter must contain",
        ),
        (
            &format!("{base}user_filter = '(&(uid=${{username}})'"),
            "brackets",
        ),
        (
            &format!("{base}user_filter = '{}'", "(!".repeat(99)),
            "16 deep",
        ),
        (
            &format!("{base}search_dn = 'a'\nsearch_password = ''"),
            "must both have a value",
        ),
        (&format!("{base}query_as = 'service'"), "needs query_dn"),
        (
            &format!("{base}tls.ca = 'a'"),
            "needs ldaps:// or start_tls",
        ),
        (
            &format!("{base}groups = [{{ name = 'a' }}]"),
            "needs group_base",
        ),
        (
            &format!("{base}vhost_query = '{{in_grup, \"a\"}}'"),
            "no query in_grup with 1",
        ),
        (
            &format!("{base}topic_query = '{{match, \"a\", \"(\"}}'"),
            "regular expression",
        ),
        (&format!("{base}tag_queries = '[{{a}}]'"), "{TAG, QUERY}"),
    ] {
        let error = parse(&format!("{SERVER}{text}")).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
    for url in [
        "dc",
        "http://dc",
        "ldap://",
        "ldap://a:b@dc",
        "ldap://dc:99999",
        "ldap://dc/dc=x",
    ] {
        assert!(url.parse::<LdapServer>().is_err(), "{url}");
    }
    let server: LdapServer = "LDAPS://[::1]/".parse().unwrap();
    assert_eq!((&*server.host, server.port), ("::1", 636));
}

#[test]
fn rabbitmqs_keys_choose_the_order_of_bind_and_search() {
    let start = "auth_backends.1 = ldap\nauth_ldap.servers.1 = dc1\nauth_ldap.servers.2 = dc2\n";
    let lookup = "auth_ldap.dn_lookup_attribute = mail\nauth_ldap.dn_lookup_base = dc=x\n\
        auth_ldap.user_dn_pattern = ${username}@x\n";
    let account =
        "auth_ldap.dn_lookup_bind.user_dn = cn=s\nauth_ldap.dn_lookup_bind.password = p\n";
    let searches =
        "user_dn = '${username}@x'\nuser_base = 'dc=x'\nuser_filter = '(mail=${username}@x)'\n";
    for (theirs, ours) in [
        (String::new(), "user_dn = '${username}'\nquery_as = 'user'".to_owned()),
        (lookup.into(), format!("{searches}user_bind = '${{username}}@x'\nquery_as = 'user'")),
        (
            format!("{lookup}auth_ldap.user_bind_pattern = X\\${{username}}\nauth_ldap.other_bind = anon"),
            format!("{searches}user_bind = 'X\\${{username}}'\nquery_as = 'anonymous'"),
        ),
        (
            format!("{lookup}{account}auth_ldap.user_bind_pattern = X\\${{username}}"),
            format!("{searches}search_dn = 'cn=s'\nsearch_password = 'p'\nquery_as = 'user'"),
        ),
        (
            account.replace("dn_lookup", "other") + "auth_ldap.dn_lookup_base = dc=x",
            "user_dn = '${username}'\nquery_as = 'service'\nquery_dn = 'cn=s'\nquery_password = 'p'\n\
             group_base = 'dc=x'"
                .to_owned(),
        ),
    ] {
        let servers = "servers = ['ldap://dc1:389', 'ldap://dc2:389']";
        let ours = format!("[logins.ldap]\n{servers}\nvhost_query = '{{constant, true}}'\n{ours}");
        let found = translate("rabbitmq.conf", &format!("{start}{theirs}"));
        assert_eq!(found, Ok(parse(&ours).unwrap()), "{theirs}");
    }
}

#[test]
fn both_files_of_rabbitmq_have_the_same_queries() {
    let query = r#"{for, [{permission, configure, {'not', {in_group, "cn=a\\,b", "uniqueMember"}}},
        {name, <<"q">>, {'or', [{match, {string, "${name}"}, "^\"é"}, {constant, false}]}}]}"#;
    let tags = r#"[{administrator, {in_group_nested, "cn=a", "member", one_level}}]"#;
    let conf = format!(
        "auth_backends.1 = ldap\nauth_ldap.servers.a = dc\nauth_ldap.use_ssl = true\nauth_ldap.port = 636\n\
         auth_ldap.queries.resource_access = '''\n{query}\n'''\nauth_ldap.queries.tags = {tags}\n\
         auth_ldap.group_lookup_base = dc=x\nauth_ldap.connection_pool_size = 3\n\
         auth_ldap.other_bind.user_dn = cn=s\nauth_ldap.other_bind.password = p\nauth_ldap.ssl_options.cacertfile = ca"
    );
    let advanced = format!(
        r#"[{{rabbit, [{{auth_backends, [rabbit_auth_backend_ldap]}}]}}, {{rabbitmq_auth_backend_ldap, [
           {{servers, ["dc"]}}, {{use_ssl, true}}, {{port, 636}}, {{resource_access_query, {query}}},
           {{tag_queries, {tags}}}, {{group_lookup_base, "dc=x"}}, {{pool_size, 3}},
           {{other_bind, {{"cn=s", <<"p">>}}}}, {{ssl_options, [{{cacertfile, "ca"}}]}}]}}]."#
    );
    let found = [("rabbitmq.conf", conf), ("advanced.config", advanced)];
    let found = found.map(|(name, text)| translate(name, &text).unwrap());
    for config in &found {
        assert_eq!(
            config.resource_query.as_deref(),
            Some(&query.parse().unwrap())
        );
        assert_eq!(config.tag_queries.as_deref(), Some(&tags.parse().unwrap()));
    }
    let [first, second] = found.map(|config| LdapConfig {
        resource_query: None,
        tag_queries: None,
        ..config
    });
    assert_eq!(first, second);
    assert_eq!(first.servers[0].to_string(), "ldaps://dc:636");
}
