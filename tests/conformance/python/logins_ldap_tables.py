"""The tables of `logins_tables` for LDAP."""

from logins_ldap import GROUPS, ODD, PASSWORD, PEOPLE, ROOT, SERVICE, Slapd, group, user


def enters(name, vhost="/", password=PASSWORD):
    return lambda broker: broker.amqp((name, password), vhost)


def declares(name, queue):
    return lambda broker: broker.amqp((name, PASSWORD), "/", lambda it: it.queue_declare(queue, durable=True))


def gets(name, queue):
    return lambda broker: broker.amqp((name, PASSWORD), "/", lambda it: it.basic_get(queue))


def publishes(name, exchange, key):
    return lambda broker: broker.amqp((name, PASSWORD), "/", lambda it: it.basic_publish(exchange, key, b""))


def whoami(name):
    return lambda broker: broker.whoami((name, PASSWORD))


def sends(name, queue, password=PASSWORD):
    return lambda broker: broker.stomp((name, password), queue)


class LdapByPattern(Slapd):
    """Users bind by a pattern after StartTLS, and evaluate the queries of `advanced.config` themselves."""

    backend = "ldap"
    advanced = """{rabbitmq_auth_backend_ldap, [
      {vhost_access_query, {'or', [{in_group, "cn=${vhost}-users,GROUPS"}, {equals, "${vhost}", "/"}]}},
      {resource_access_query, {for, [
        {name, <<"exists">>, {exists, "cn=admins,GROUPS"}},
        {name, <<"missing">>, {exists, "cn=missing,GROUPS"}},
        {name, <<"not-admin">>, {'not', {in_group, "cn=admins,GROUPS"}}},
        {name, <<"not-missing">>, {'not', {in_group, "cn=missing,GROUPS"}}},
        {name, <<"not-either">>, {'not', {'or', [{in_group, "cn=missing,GROUPS"}, {constant, false}]}}},
        {name, <<"not-entry">>, {'not', {equals, {attribute, "cn=missing,GROUPS", "cn"}, "a"}}},
        {name, <<"both">>, {'and', [{in_group, "cn=developers,GROUPS"}, {in_group, "cn=shop-users,GROUPS"}]}},
        {name, <<"direct">>, {in_group, "cn=everybody,GROUPS", "member"}},
        {name, <<"nested">>, {in_group_nested, "CN=Everybody,GROUPS"}},
        {name, <<"circle">>, {in_group_nested, "cn=nobody,GROUPS", "member", one_level}},
        {name, <<"listed">>, {equals, {attribute, "${user_dn}", "memberOf"}, "cn=developers,GROUPS"}},
        {permission, configure, {'or', [{match, {string, "${name}"}, {string, "^${username}-"}},
                                        {match, {string, "${name}"}, {attribute, "${user_dn}", "description"}}]}},
        {resource, exchange, {in_group, "cn=developers,GROUPS"}},
        {permission, read, {match, "${name}", "^shared$"}}]}},
      {topic_access_query, {for, [
        {permission, write, {match, {string, "${routing_key}"}, {string, "^${username}\\\\."}}}]}},
      {tag_queries, [{administrator, {in_group, "cn=admins,GROUPS"}}, {monitoring, {in_group, "cn=missing,GROUPS"}},
                     {management, {in_group_nested, "cn=developers,GROUPS"}}]}]}""".replace("GROUPS", GROUPS)
    rows = [
        ("a login", enters("ann"), "allowed"),
        ("a wrong password", enters("ann", password="wrong"), "login refused"),
        ("an empty password", enters("ann", password=""), "login refused"),
        ("an unknown name", enters("eve"), "login refused"),
        ("a name with a comma", enters(ODD), "login refused", "allowed"),
        ("the group of a virtual host", enters("ann", "shop"), "allowed"),
        ("not in that group", enters("bob", "shop"), "vhost refused"),
        ("exists", declares("bob", "exists"), "allowed"),
        ("exists, without the entry", declares("bob", "missing"), "refused"),
        ("not", declares("bob", "not-admin"), "allowed"),
        ("not, for a member", declares("Carl", "not-admin"), "refused"),
        ("not, without the group", declares("bob", "not-missing"), "error", "refused"),
        ("or, without the group", declares("bob", "not-either"), "allowed", "refused"),
        ("not, without the entry", declares("bob", "not-entry"), "allowed", "refused"),
        ("and", declares("ann", "both"), "allowed"),
        ("and, in one group", declares("lena", "both"), "refused"),
        ("in_group", declares("bob", "direct"), "allowed"),
        ("in_group, through others", declares("ann", "direct"), "refused"),
        ("in_group_nested", declares("ann", "nested"), "allowed"),
        ("in_group_nested, with a circle", declares("ann", "circle"), "refused"),
        ("equals one of several values", declares("ann", "listed"), "allowed"),
        ("equals none of them", declares("bob", "listed"), "refused"),
        ("match", declares("bob", "bob-1"), "allowed"),
        ("no match", declares("bob", "ann-1"), "refused"),
        ("a name in a pattern", declares("a.n", "ann-1"), "allowed", "refused"),
        ("patterns in an attribute", declares("ann", "shared"), "allowed"),
        ("read", gets("bob", "shared"), "allowed"),
        ("no read", gets("bob", "bob-1"), "refused"),
        ("write", publishes("ann", "", "shared"), "allowed"),
        ("no write", publishes("bob", "amq.direct", "a"), "refused"),
        ("a topic", publishes("ann", "amq.topic", "ann.news"), "allowed"),
        ("another's topic", publishes("ann", "amq.topic", "bob.news"), "refused"),
        ("a tag", whoami("Carl"), "Carl administrator"),
        ("another tag", whoami("ann"), "ann management"),
        ("no tag", whoami("bob"), "401"),
        ("another spelling", whoami("ANN"), "ANN management", "ann management"),
    ]

    def __init__(self, s):
        super().__init__(s)
        self.conf = "\n".join(f"auth_ldap.{line}" for line in [
            "servers.1 = localhost", f"port = {self.port}", "use_starttls = true",
            f"ssl_options.cacertfile = {self.ca}", "ssl_options.verify = verify_peer", "ssl_options.sni = localhost",
            f"user_dn_pattern = uid=${{username}},{PEOPLE}", f"group_lookup_base = {GROUPS}",
        ])


class LdapBySearch(Slapd):
    """An account searches users by their address, over TLS. The first server is down."""

    backend = "ldap"
    rows = [
        ("a login", enters("ann"), "allowed"),
        ("a wrong password", enters("ann", password="wrong"), "login refused"),
        ("an empty password", enters("ann", password=""), "login refused"),
        ("a star", enters("an*"), "login refused"),
        ("a name with signs of a filter", enters(ODD), "allowed"),
        ("two entries", enters("twins"), "login refused"),
        ("a DN as the name", enters(user("ann")), "login refused"),
        ("a nested group", enters("lena", "shop"), "allowed"),
        ("all resources", declares("lena", "any"), "allowed"),
        ("all topics", publishes("lena", "amq.topic", "any"), "allowed"),
        ("a tag", whoami("lena"), "lena monitoring"),
        ("another spelling", whoami("Lena"), "Lena monitoring", "lena monitoring"),
    ]

    def __init__(self, s):
        super().__init__(s)
        self.conf = "\n".join(f"auth_ldap.{line}" for line in [
            "servers.1 = 127.0.0.2", "servers.2 = localhost", f"port = {self.tls_port}", "use_ssl = true",
            f"ssl_options.cacertfile = {self.ca}", "ssl_options.verify = verify_peer", "timeout = 30000",
            "user_dn_pattern = ${username}@example.com", "dn_lookup_attribute = mail", f"dn_lookup_base = {ROOT}",
            *(f"{kind}.{key} = {value}" for kind in ("dn_lookup_bind", "other_bind")
              for key, value in zip(("user_dn", "password"), SERVICE, strict=True)),
            f'queries.vhost_access = {{in_group_nested, "{group("staff")}", "member"}}',
            f'queries.tags = [{{monitoring, {{in_group, "{group("developers")}"}}}}]',
        ])


class LdapAsUser(Slapd):
    """Users bind by a pattern of its own, and then search their entry themselves."""

    backend = "ldap"
    rows = [
        ("a login", enters("ann"), "allowed"),
        ("a wrong password", enters("ann", password="wrong"), "login refused"),
        ("an unknown name", enters("eve"), "login refused"),
        ("the group of the entry that was found", enters("ann", "shop"), "allowed"),
        ("not in that group", enters("bob"), "vhost refused"),
    ]

    def __init__(self, s):
        super().__init__(s)
        self.conf = "\n".join(f"auth_ldap.{line}" for line in [
            "servers.1 = localhost", f"port = {self.tls_port}", "use_ssl = true",
            f"ssl_options.cacertfile = {self.ca}", "ssl_options.verify = verify_peer", "ssl_options.depth = 2",
            "ssl_options.hostname_verification = wildcard",
            "ssl_options.versions.1 = tlsv1.2", f"ssl_options.certfile = {self.dir}/tls/server.pem",
            f"ssl_options.keyfile = {self.dir}/tls/server-key.pem", "ssl_options.password = unused",
            f"user_bind_pattern = uid=${{username}},{PEOPLE}", "dn_lookup_bind = as_user", "other_bind = as_user",
            "dn_lookup_attribute = uid", f"dn_lookup_base = {PEOPLE}",
            f'queries.vhost_access = {{in_group, "{group("developers")}"}}',
        ])


ACTIVEMQ_XML = """<beans xmlns="http://www.springframework.org/schema/beans"
  xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:schemaLocation="
    http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
    http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
  <bean id="settings" class="org.jasypt.encryption.pbe.config.EnvironmentStringPBEConfig">
    <property name="algorithm" value="PBEWithMD5AndDES"/>
    <property name="passwordEnvName" value="ACTIVEMQ_ENCRYPTION_PASSWORD"/>
  </bean>
  <bean id="encryptor" class="org.jasypt.encryption.pbe.StandardPBEStringEncryptor">
    <property name="config" ref="settings"/>
  </bean>
  <bean class="org.jasypt.spring4.properties.EncryptablePropertyPlaceholderConfigurer">
    <constructor-arg ref="encryptor"/>
    <property name="location" value="file:${activemq.conf}/secrets.properties"/>
  </bean>
  <broker xmlns="http://activemq.apache.org/schema/core" useJmx="false" advisorySupport="false">
    <plugins>
      <jaasAuthenticationPlugin configuration="company"/>
      <authorizationPlugin><map><authorizationMap><authorizationEntries>
        <authorizationEntry queue="${secret}" write="developers" admin="developers"/>
        ENTRIES
      </authorizationEntries></authorizationMap></map></authorizationPlugin>
    </plugins>
    <transportConnectors><transportConnector uri="stomp://127.0.0.1:@STOMP@"/></transportConnectors>
  </broker>
</beans>""".replace("ENTRIES", "".join(f'<authorizationEntry queue="{name}" write="{name}" admin="{name}"/>'
                                       for name in ("developers", "everybody", "admins", "auditors")))


class Jaas(Slapd):
    """Files of users before a directory. ActiveMQ ships both values in `ENC(…)`: `manager` and `password`."""

    variables = {"ACTIVEMQ_ENCRYPTION_PASSWORD": "activemq"}
    rows = [
        ("a group", sends("ann", "developers"), "allowed"),
        ("not in that group", sends("bob", "developers"), "refused"),
        ("a nested group", sends("ann", "everybody"), "allowed"),
        ("a group outside the base", sends("bob", "admins"), "refused"),
        ("a role in an attribute", sends("ann", "auditors"), "allowed"),
        ("no entry for the queue", sends("ann", "other"), "refused"),
        ("a wrong password", sends("ann", "developers", "wrong"), "login refused"),
        ("an empty password", sends("ann", "developers", ""), "allowed", "login refused"),
        ("a star", sends("an*", "developers"), "login refused"),
        ("a name with signs of a filter", sends(ODD, "developers"), "allowed"),
        ("an encrypted password", sends("system", "admins", "manager"), "allowed"),
        ("its encrypted text", sends("system", "admins", "ENC(mYRkg+4Q4hua1kvpCCI2hg==)"), "login refused"),
        ("an encrypted placeholder", sends("ann", "password"), "allowed"),
    ]

    def __init__(self, s):
        super().__init__(s)
        self.files = {
            "activemq.xml": ACTIVEMQ_XML,
            "secrets.properties": "secret=ENC(Cf3Jf3tM+UrSOoaKU50od5CuBa8rxjoL)\n",
            "users.properties": "system=ENC(mYRkg+4Q4hua1kvpCCI2hg==)\n",
            "groups.properties": "admins=system\n",
            "login.config": f"""company {{
              org.apache.activemq.jaas.PropertiesLoginModule sufficient decrypt=true
                org.apache.activemq.jaas.properties.user="users.properties"
                org.apache.activemq.jaas.properties.group="groups.properties";
              org.apache.activemq.jaas.LDAPLoginModule required
                initialContextFactory=com.sun.jndi.ldap.LdapCtxFactory connectionURL="ldap://127.0.0.1:{self.port}"
                connectionUsername="{SERVICE[0]}" connectionPassword="{SERVICE[1]}"
                connectionProtocol="" authentication=simple
                userBase="{PEOPLE}" userSearchMatching="(uid={{0}})" userSearchSubtree=false userRoleName=employeeType
                roleBase="{GROUPS}" roleName=cn roleSearchMatching="(member={{0}})" roleSearchSubtree=true
                expandRoles=true expandRolesMatching="(member={{0}})";
            }};""",
        }
