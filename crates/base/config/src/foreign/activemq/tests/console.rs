//! The files of the web console.

use std::path::Path;

use super::{ANN, config, refusal, with_plugins};
use crate::{ListenerName, PasswordConfig, ServerConfig};

const XML: &str = "<beans><broker/><import resource='jetty.xml'/></beans>";
const REALM: &str = "<bean class='x.HashLoginService'><property name='config' value='${activemq.conf}/realm'/></bean>\
    <bean class='x.Constraint'><property name='roles' value='user,admin'/></bean>\
    <bean class='x.Constraint'><property name='roles' value='admin'/></bean>";
const IMAGE: (&str, &str) = ("$TROIKA_IMAGE_VOLUME", "/volume");
const SPRING: &str =
    "<beans><bean class='org.apache.activemq.spring.jetty.JettyServerBean'/></beans>";

/// Each with its password and its tags.
fn users(config: &ServerConfig) -> Vec<String> {
    let line = |user: &crate::UserConfig| match &user.password {
        Some(PasswordConfig::Clear(password)) => {
            format!("{}:{password} {}", user.name, user.tags.join(" "))
        }
        Some(PasswordConfig::Hash(hash)) => format!("{}:{hash} {}", user.name, user.tags.join(" ")),
        None => panic!("{} has no password", user.name),
    };
    config.users.iter().map(line).collect()
}

#[test]
fn the_default_users_exist_only_while_the_realm_has_them() {
    let jetty = format!("<beans>{REALM}</beans>");
    for (realm, has_defaults, expected) in [
        ("admin: admin, admin\nuser: user, user", true, &[][..]),
        (
            "admin: sesame, admin\nbob: b, user\ncy: c, other",
            false,
            &["admin:sesame console administrator", "bob:b console"],
        ),
        ("admin: admin, user", false, &["admin:admin console"]),
        (
            "ops: OBF:1v2j1uum1xtv1zej1zer1xtn1uvk1v1v, admin",
            false,
            &["ops:password console administrator"],
        ),
        ("admin: MD5:0123, admin", false, &[]),
        (
            "ops: MD5:5ebe2294ecd0e0f08eab7690d2a6ee69, admin",
            false,
            &["ops:md5$$Xr4ilOzQ4PCOq3aQ0qbuaQ console administrator"],
        ),
    ] {
        let found = config(XML, &[("jetty.xml", &jetty), ("realm", realm)]);
        assert_eq!(
            (found.access.default_users, users(&found)),
            (
                has_defaults,
                expected.iter().map(|it| it.to_string()).collect()
            )
        );
        assert!(found.access.activemq_anonymous && found.access.loopback_users.is_empty());
    }
    let ldap = "<beans><bean class='x.LdapLoginService'/><bean class='x.Constraint'/></beans>";
    assert!(!config(XML, &[("jetty.xml", ldap)]).access.default_users);
    assert!(refusal(XML, &[("jetty.xml", "<beans>")]).contains("jetty.xml: it ends before"));
}

#[test]
fn each_user_of_a_realm_with_default_passwords_logs_in_or_is_named() {
    let jetty = format!("<beans>{REALM}</beans>");
    for (further, has_user, is_named) in [
        ("", false, false),
        ("user: user, user", true, false),
        ("user: user, other", false, false),
        ("bob: bob, user", false, true),
    ] {
        let realm = format!("admin: admin, admin\n{further}");
        let files = [("jetty.xml", &*jetty), ("realm", &realm)];
        assert_eq!(config(XML, &files).http.activemq_shipped_user, has_user);
        let mut keys = super::read(XML.as_bytes(), &files)
            .unwrap()
            .keys
            .into_iter();
        let named = keys.any(|key| key.to_string().contains("cannot log in"));
        assert_eq!(named, is_named, "{further}");
    }
}

#[test]
fn guest_may_use_the_api_only_if_the_realm_has_it() {
    let jetty = format!("<beans>{REALM}</beans>");
    for (further, expected) in [
        ("", false),
        ("guest: guest, other", false),
        ("guest: guest, user", true),
    ] {
        let realm = format!("admin: admin, admin\n{further}");
        let found = config(XML, &[("jetty.xml", &jetty), ("realm", &realm)]);
        assert_eq!(found.http.activemq_default_guest, expected, "{further}");
    }
    assert!(!config(XML, &[]).http.activemq_default_guest);
}

#[test]
fn beside_a_plugin_the_realm_has_users_of_its_own() {
    let (secured, jetty) = (
        XML.replace("<broker/>", &with_plugins(ANN)),
        format!("<beans>{REALM}</beans>"),
    );
    for (realm, expected) in [
        (
            "ann: other, admin",
            "ann@console:other console administrator http-only",
        ),
        (
            "ann: sesame, user",
            "ann@console:sesame console http-only activemq-only",
        ),
    ] {
        let found = config(&secured, &[("jetty.xml", &jetty), ("realm", realm)]);
        assert_eq!(users(&found), ["ann:sesame activemq-only", expected]);
        assert!(!found.http.activemq_only_users && !found.access.activemq_anonymous);
    }
    // Without the realm, nothing tells who may use the port.
    let found = config(&secured, &[("jetty.xml", &jetty)]);
    assert_eq!(found.users.len(), 1);
    assert!(!found.listeners.has_own_hosts(ListenerName::ActivemqApi));
}

#[test]
fn beside_a_plugin_a_container_has_the_shipped_realm_unless_something_may_replace_it() {
    const OWN: &str = "other { x.OwnLoginModule required; };";
    const OLD: &str = "<bean class='x.Log4jLogQuery'/>";
    let of_image =
        include_str!("../../../../../../../deploy/container/files/activemq/login.config");
    let login = ("login.config", of_image);
    for (bean, files, has_admin) in [
        ("", &[IMAGE, login][..], true),
        ("", &[login], false),
        ("", &[IMAGE], false),
        ("", &[IMAGE, login, ("$ACTIVEMQ_WEB_PASSWORD", "b")], false),
        (
            "",
            &[IMAGE, login, ("$ACTIVEMQ_REMOVE_DEFAULT_ACCOUNT", "true")],
            false,
        ),
        (
            "",
            &[IMAGE, login, ("groups.properties", "admins=bob")],
            false,
        ),
        ("", &[IMAGE, ("login.config", OWN)], false),
        (OLD, &[IMAGE, ("login.config", OWN)], true),
    ] {
        let xml = XML.replace("<broker/>", &(with_plugins(ANN) + bean));
        let found = config(&xml, files);
        let admin = has_admin.then_some("admin@console:admin console administrator http-only");
        assert_eq!(users(&found)[1..], *admin.as_slice(), "{files:?}");
        assert!(found.users[1..].iter().all(|it| it.loopback_only));
        assert_eq!(
            found.http.activemq_only_users,
            !files.contains(&IMAGE),
            "{files:?}"
        );
    }
}

#[test]
fn the_role_that_jolokia_needs_may_monitor() {
    for (path, expected) in [
        ("/admin/*", "bob:b console monitoring"),
        ("/api/jolokia/*", "bob:b console"),
    ] {
        let mapping = |id: &str, paths: &str| {
            format!(
                "<bean class='x.ConstraintMapping'><property name='constraint' ref='{id}'/>\
                 <property name='pathSpec' value='{paths}'/></bean>"
            )
        };
        let jetty = format!(
            "<beans><bean id='all' class='x.Constraint'><property name='roles' value='user,admin'/></bean>\
             <bean id='few' class='x.Constraint'><property name='roles' value='admin'/></bean>{}{}</beans>",
            mapping("all", "/api/*,*.jsp"),
            mapping("few", path)
        );
        let files = [
            ("jetty.xml", &*jetty),
            ("jetty-realm.properties", "bob: b, user"),
        ];
        assert_eq!(users(&config(XML, &files)), [expected]);
    }
}

#[test]
fn the_port_of_the_console_has_the_host_of_jetty() {
    for (bean, host, expected) in [
        ("", "0.0.0.0", "0.0.0.0:8161"),
        ("", "10.0.0.1", "localhost:8161 10.0.0.1:8161"),
        ("", "127.0.0.1", "localhost:8161"),
        (
            "<bean class='x.InetAccessHandler'/>",
            "0.0.0.0",
            "localhost:8161",
        ),
    ] {
        let jetty = format!(
            "<beans>{REALM}{bean}<bean id='jettyPort'><property name='host' value='{host}'/></bean></beans>"
        );
        let found = config(XML, &[("jetty.xml", &jetty), ("realm", "ops: o, admin")]);
        let (listeners, api) = (&found.listeners, ListenerName::ActivemqApi);
        let ports = [(api, listeners.activemq_api, listeners.hosts(api))].into_iter();
        let ports = ports.chain(listeners.further_ports());
        let ports = Vec::from_iter(ports.map(|(_, port, hosts)| format!("{}:{port}", hosts[0])));
        assert_eq!(ports.join(" "), expected);
        assert_eq!(
            found.access.loopback_users.is_empty(),
            expected != "localhost:8161"
        );
    }
    assert!(
        !config(XML, &[])
            .listeners
            .has_own_hosts(ListenerName::ActivemqApi)
    );
}

#[test]
fn a_list_of_addresses_opens_the_port_only_if_troika_can_follow_it() {
    let of_spring = |method: &str, address: &str| {
        let jetty = format!(
            "<beans><bean id='h' class='x.InetAccessHandler'/><bean><property name='targetObject' ref='h'/>\
             <property name='targetMethod' value='include'/><property name='arguments' value='10.0.0.0/8'/></bean>\
             <bean><property name='targetObject' ref='h'/><property name='targetMethod' value='{method}'/>\
             <property name='arguments'><list><value>{address}</value></list></property></bean></beans>"
        );
        config(XML, &[("jetty.xml", &jetty)])
    };
    let of_jetty = |method: &str, address: &str| {
        let security = format!(
            "<Configure><New class='x.InetAccessHandler'><Call name='include'><Arg>10.0.0.0/8</Arg></Call>\
             <Call name='{method}'><Arg><Array><Item>{address}</Item></Array></Arg></Call></New></Configure>"
        );
        let files = [
            ("jetty.xml", SPRING),
            ("jetty-spring.properties", "jettyXmlFiles=security.xml"),
            ("jetty/security.xml", &security),
        ];
        config(XML, &files)
    };
    for (method, address, expected) in [
        ("include", "::1", "10.0.0.0/8"),
        ("include", "172.16.0.0/12", "10.0.0.0/8 172.16.0.0/12"),
        ("include", "10.1.0.1-10.1.0.9", ""),
        ("exclude", "10.0.0.7", ""),
    ] {
        for found in [of_spring(method, address), of_jetty(method, address)] {
            let networks = found.http.activemq_networks.iter().flatten();
            assert_eq!(
                Vec::from_iter(networks.map(ToString::to_string)).join(" "),
                expected
            );
            let is_open = found.listeners.has_own_hosts(ListenerName::ActivemqApi);
            assert_eq!(is_open, !expected.is_empty(), "{method} {address}");
        }
    }
}

#[test]
fn apaches_image_overrides_the_host_of_jetty_unless_the_options_are_set() {
    let jetty =
        "<beans><bean id='jettyPort'><property name='host' value='127.0.0.1'/></bean></beans>";
    for (conf, image, options, is_open) in [
        ("/opt/apache-activemq/conf", IMAGE.1, "", true),
        ("/opt/apache-activemq/conf", IMAGE.1, "-Xmx1G", false),
        ("/opt/apache-activemq/conf", "", "", false),
        ("/opt/activemq/conf", IMAGE.1, "", false),
    ] {
        let files = [
            ("jetty.xml", jetty),
            (IMAGE.0, image),
            ("$ACTIVEMQ_CONF", conf),
            ("$ACTIVEMQ_OPTS", options),
        ];
        let listeners = config(XML, &files).listeners;
        assert_eq!(
            listeners.has_own_hosts(ListenerName::ActivemqApi),
            is_open,
            "{files:?}"
        );
    }
}

#[test]
fn own_settings_keep_the_console_on_this_machine() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("activemq.xml");
    std::fs::write(&file, XML).unwrap();
    std::fs::write(
        folder.path().join("jetty.xml"),
        "<beans><bean id='jettyPort'/></beans>",
    )
    .unwrap();
    for (own, expected) in [
        ("", "0.0.0.0"),
        ("access.activemq_anonymous = false", "localhost"),
        ("listeners.bind = '::1'", "::1"),
    ] {
        let text = format!("activemq.file = {file:?}\n{own}");
        let found = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
        assert_eq!(
            found.listeners.hosts(ListenerName::ActivemqApi)[0].to_string(),
            expected
        );
    }
}

#[test]
fn a_container_may_have_only_the_file_of_users() {
    for file in [
        ("jetty-realm.properties", "admin: sesame, admin"),
        ("users.properties", "admin=sesame"),
    ] {
        assert_eq!(
            users(&config(XML, &[file])),
            ["admin:sesame console administrator"]
        );
    }
    assert!(config(XML, &[]).access.default_users);
}

#[test]
fn a_console_that_keeps_other_machines_out_keeps_its_users_here() {
    for bean in [
        "<bean id='jettyPort'><property name='host' value='127.0.0.1'/></bean>",
        "<bean class='x.InetAccessHandler'/>",
    ] {
        let jetty = format!("<beans>{REALM}{bean}</beans>");
        let found = config(XML, &[("jetty.xml", &jetty), ("realm", "ops: o, admin")]);
        assert_eq!(found.access.loopback_users, ["ops"]);
    }
}

#[test]
fn a_console_without_http_and_https_has_no_port() {
    let properties = ("jetty-spring.properties", "httpEnabled=false");
    let found = config(XML, &[("jetty.xml", SPRING), properties]);
    assert_eq!(found.listeners.port(ListenerName::ActivemqApi), None);
}

#[test]
fn a_console_with_https_alone_needs_tls_and_its_certificates() {
    let secure = "<bean class='x.ServerConnector'><constructor-arg ref='tls'/>\
        <property name='port' value='8162'/></bean>\
        <bean id='tls' class='x.SslContextFactory$Server'><property name='keyStorePath' value='/k'/>\
        <property name='needClientAuth' value='true'/><property name='excludeProtocols'><list><value>TLSv1.1</value>\
        <value>TLSv1.2</value></list></property></bean>";
    let beans = format!("<beans>{secure}</beans>");
    let properties = "httpsEnabled=true\nhttpEnabled=false\njetty.ssl.port=8162\njetty.sslContext.keyStorePath=/k\n\
        jetty.sslContext.needClientAuth=true\njetty.sslContext.excludeCipherSuites=^TLS_ECDHE_(RSA|ECDSA)_.*$";
    for files in [
        &[("jetty.xml", &*beans)][..],
        &[
            ("jetty.xml", SPRING),
            ("jetty-spring.properties", properties),
        ],
    ] {
        let found = config(XML, files);
        assert_eq!(found.listeners.activemq_api, 8162);
        assert_eq!(
            found.listeners.tls_required,
            [ListenerName::ActivemqApi, ListenerName::Management]
        );
        let sections = found.tls.of_listeners();
        let strict = sections
            .filter(|(_, it)| it.require_client_certificate && it.usable_ciphers().len() == 3);
        assert_eq!(strict.count(), 3);
    }
    let both = format!(
        "<beans><bean class='x.ServerConnector'><property name='port' value='7'/></bean>{secure}</beans>"
    );
    let listeners = config(XML, &[("jetty.xml", &both)]).listeners;
    assert_eq!(
        (listeners.activemq_api, listeners.tls_required.len()),
        (7, 0)
    );
}

#[test]
fn a_safeguard_of_the_console_is_understood_or_stops_the_start() {
    let beans = |property: &str| {
        format!(
            "<beans><bean class='org.eclipse.jetty.ServerConnector'><constructor-arg ref='tls'/></bean>\
             <bean id='tls' class='org.eclipse.jetty.SslContextFactory'><property name='keyStorePath' value='/k'/>\
             <property {property}/></bean></beans>"
        )
    };
    let found = config(
        XML,
        &[("jetty.xml", &beans("name='NeedClientAuth' value='yes'"))],
    );
    let mut sections = found.tls.of_listeners();
    assert!(sections.any(|(_, it)| it.require_client_certificate));
    for (property, error) in [
        ("name='needClientAuth' value='need'", "true or false"),
        ("name='needClientAuht' value='true'", "mean needClientAuth?"),
        ("name='dataConstraint' value='TLS'", "1 or 2"),
    ] {
        let found = refusal(XML, &[("jetty.xml", &beans(property))]);
        assert!(found.contains(error), "{found}");
    }
    const PROPERTIES: &str = "jetty-spring.properties";
    let denial = "<restrict><deny><mbean><name>a:b=c</name><operaton>stop</operaton></mbean></deny></restrict>";
    for (name, text, error) in [
        (PROPERTIES, "httpsEnabled=sure", "true or false"),
        (PROPERTIES, "httpsEnable=true", "mean httpsEnabled?"),
        (PROPERTIES, "jetty.http.hots=::1", "mean jetty.http.host?"),
        ("jolokia-access.xml", denial, "<operaton>"),
    ] {
        let found = refusal(XML, &[("jetty.xml", SPRING), (name, text)]);
        assert!(found.contains(error), "{found}");
    }
}

#[test]
fn jettys_own_files_name_the_domain_and_the_roles() {
    let security = "<Configure><New class='x.JAASLoginService'><Set name='loginModuleName'>web</Set></New>\
        <New class='x.InetAccessHandler'><Call class='x.Constraint' name='from'><Item>staff</Item>\
        </Call></New></Configure>";
    let found = config(
        XML,
        &[
            ("jetty.xml", SPRING),
            (
                "jetty-spring.properties",
                "jettyXmlFiles=a.xml\njetty.http.port=7",
            ),
            ("jetty/a.xml", security),
            (
                "login.config",
                "web { org.apache.activemq.jaas.PropertiesLoginModule required; };",
            ),
            ("user", "ann=sesame\nbob=b"),
            ("group", "staff=ann"),
        ],
    );
    assert_eq!(users(&found), ["ann:sesame console administrator"]);
    assert_eq!(
        (
            found.listeners.activemq_api,
            found.access.loopback_users.len()
        ),
        (7, 1)
    );
}

#[test]
fn the_policy_of_jolokia_is_taken_whole() {
    let policy = "<restrict><remote><host>10.0.0.0/255.255.0.0</host><host>other</host></remote>\
        <http><method>POST</method>\
        </http><commands/><deny><mbean><name>a:*</name><operation>purge</operation></mbean></deny></restrict>";
    let found = config(XML, &[("jolokia-access.xml", policy)]).jolokia;
    assert_eq!(found.networks, Some(vec!["10.0.0.0/16".parse().unwrap()]));
    assert_eq!(
        (found.methods, found.commands),
        (Some(vec!["post".into()]), Some(Vec::new()))
    );
    assert_eq!(found.deny[0].operations, ["purge"]);
    for policy in ["<restrict><denny/></restrict>", "<restrict>"] {
        assert!(refusal(XML, &[("jolokia-access.xml", policy)]).contains("is refused"));
    }
}

#[test]
fn the_files_of_6_3_name_the_port() {
    let spring = "<beans><bean id='jettyServer' class='org.apache.activemq.spring.jetty.JettyServerBean'>\
        <property name='jettyXmlDirectory' value='${activemq.conf}/jetty'/>\
        <property name='jettyConfDirectory' value='${activemq.conf}'/></bean></beans>";
    let xml = "<beans><broker/><import resource='jetty-spring.xml'/></beans>";
    let properties = (
        "jetty-spring.properties",
        "httpsEnabled=false\njetty.http.port=8162",
    );
    // A container gets only the files that were changed.
    for files in [
        &[properties, ("jetty-spring.xml", spring)][..],
        &[properties],
    ] {
        assert_eq!(config(xml, files).listeners.activemq_api, 8162);
    }
}

#[test]
fn the_port_has_the_console_unless_the_management_port_is_more_restricted() {
    const BOTH: &str = "listeners.tls_required = 'management, activemq_api'";
    for (settings, expected) in [
        (String::new(), true),
        ("listeners.bind_of.activemq_api = '0.0.0.0'".into(), true),
        ("listeners.bind_of.management = '0.0.0.0'".into(), true),
        ("listeners.bind_of.management = '10.0.0.1'".into(), false),
        ("listeners.management = false".into(), false),
        ("listeners.tls_required = 'management'".into(), false),
        (BOTH.into(), true),
        (
            format!("{BOTH}\ntls.listeners.management.client_ca = 'ca.pem'"),
            false,
        ),
    ] {
        let text = format!("tls.certificate = 'a.pem'\n{settings}");
        let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
        assert_eq!(
            config.has_console_at_activemq_port(),
            expected,
            "{settings}"
        );
    }
}

#[test]
fn a_console_without_a_login_needs_none_unless_the_broker_is_secured() {
    let jetty = "<beans><bean class='x.HashLoginService'/>\
        <bean class='x.Constraint'><property name='authenticate' value='false'/></bean></beans>";
    let secured = XML.replace("<broker/>", &with_plugins(ANN));
    let usual = format!("<beans>{REALM}</beans>");
    let only_api = format!(
        "<beans>{REALM}<bean id='open' class='x.Constraint'><property name='authenticate' value='false'/></bean>\
         <bean class='x.ConstraintMapping'><property name='constraint' ref='open'/>\
         <property name='pathSpec' value='/api/*'/></bean></beans>"
    );
    for (xml, jetty, expected) in [
        (XML, jetty, true),
        (&secured, jetty, false),
        (XML, &usual, false),
        (XML, &only_api, true),
        (&secured, &only_api, false),
    ] {
        assert_eq!(
            config(xml, &[("jetty.xml", jetty)])
                .http
                .activemq_login_optional,
            expected
        );
    }
}

#[test]
fn without_its_file_of_users_the_console_has_the_shipped_one_only_in_a_container() {
    let of_image =
        include_str!("../../../../../../../deploy/container/files/activemq/login.config");
    let (_, own) = of_image.split_once('\n').unwrap();
    let jaas = "<beans><bean class='x.JAASLoginService'><property name='loginModuleName' value='activemq'/></bean>\
        <bean class='x.Constraint'><property name='roles' value='admins'/></bean></beans>";
    for (login, jetty, groups, has_defaults) in [
        (own, "other.xml", "admins=admin", true),
        (of_image, "jetty.xml", "admins=admin", true),
        (of_image, "jetty.xml", "admins=bob", false),
        (own, "jetty.xml", "admins=admin", false),
    ] {
        let files = [
            ("login.config", login),
            (jetty, jaas),
            ("groups.properties", groups),
        ];
        assert_eq!(
            config(XML, &files).access.default_users,
            has_defaults,
            "{files:?}"
        );
    }
}
