"""Debian's `slapd` with a small company, and the backend `ldap` with it. The argument `slapd` has its files."""

import base64
import shutil
import subprocess
import tempfile
from pathlib import Path

from bridge_brokers import free_ports, is_listening

ROOT = "dc=example,dc=com"
PEOPLE, GROUPS = f"ou=people,{ROOT}", f"ou=groups,{ROOT}"
PASSWORD = "ldap-s3cret +&é"
SERVICE = (f"cn=broker,{ROOT}", "service-s3cret")
ODD = "a*(b),c"
# The further attributes of each user.
USERS = {
    "ann": {"description": ["^ann-", "^shared$"], "employeeType": ["auditors"]},
    "bob": {"mail": ["twins@example.com"]},
    "Carl": {"mail": ["twins@example.com"]},
    "lena": {},
    "a.n": {},
    ODD: {},
}


def user(name):
    return f"uid={name.replace(',', chr(92) + '2C')},{PEOPLE}"


def group(name):
    return f"cn={name},{GROUPS}"


# `staff` and `everybody` contain each other. The second `admins` is not below the base of groups.
MEMBERS = {
    group("developers"): [user("ann"), user("lena"), user(ODD), user("a.n")],
    group("admins"): [user("Carl")],
    group("staff"): [group("developers"), group("everybody"), user("Carl")],
    group("everybody"): [group("staff"), user("bob")],
    group("shop-users"): [user("ann")],
    group("nobody"): [SERVICE[0]],
    f"cn=admins,{PEOPLE}": [user("bob")],
}


def entries():
    def entry(dn, classes, **attributes):
        name, value = dn.split(",")[0].split("=")
        parents = [parent for parent, members in MEMBERS.items() if dn in members]
        return {"dn": [dn], "objectClass": classes.split(), name: [value], "memberOf": parents, **attributes}

    yield entry(ROOT, "domain")
    yield from (entry(unit, "organizationalUnit") for unit in (PEOPLE, GROUPS))
    # Like Active Directory, the server adds a reference to each search from the root.
    yield entry(f"ou=elsewhere,{ROOT}", "referral extensibleObject", ref=[f"ldap://127.0.0.1:1/ou=elsewhere,{ROOT}"])
    yield entry(SERVICE[0], "person", sn=["-"], userPassword=[SERVICE[1]])
    for name, more in USERS.items():
        usual = {"uid": [name], "cn": [name], "sn": ["-"], "mail": [f"{name}@example.com"], "userPassword": [PASSWORD]}
        yield entry(user(name), "inetOrgPerson", **(usual | more))
    yield from (entry(dn, "groupOfNames", member=members) for dn, members in MEMBERS.items())


class Slapd:
    """`port` has StartTLS, and `tls_port` TLS. `ca` has issued its certificate, for `localhost`.

    Like Active Directory, it reports success for a bind with an empty password.
    """

    def __init__(self, s):
        self.s, self.package = s, Path(s.args["slapd"])
        self.dir = Path(tempfile.mkdtemp(prefix="troika-slapd-"))
        self.port, self.tls_port = free_ports(2)
        self.ca = self.dir / "tls/ca.pem"
        subprocess.run([s.args["troika"], "certificates", self.dir / "tls"], check=True, capture_output=True)
        (self.dir / "slapd.conf").write_text("\n".join([
            *(f"include {self.package}/etc/ldap/schema/{name}.schema" for name in ("core", "cosine", "inetorgperson")),
            f"modulepath {self.package}/usr/lib/ldap\nmoduleload back_mdb.so\nmoduleload memberof.so",
            "allow bind_anon_dn",
            f"TLSCertificateFile {self.dir}/tls/server.pem\nTLSCertificateKeyFile {self.dir}/tls/server-key.pem",
            f"database mdb\nsuffix {ROOT}\ndirectory {self.dir}\ndbnosync",
            "access to attrs=userPassword by * auth\naccess to * by users read by * auth\n",
        ]))
        ldif = "\n".join("".join(f"{name}:: {base64.b64encode(value.encode()).decode()}\n"
                                 for name, values in entry.items() for value in values) for entry in entries())
        added = subprocess.run(self.command("-T", "add"), input=ldif, text=True, capture_output=True, check=False)
        s.equal(0, added.returncode, f"slapadd: {added.stderr}")
        self.start()

    def command(self, *words):
        libraries = f"LD_LIBRARY_PATH={self.package}/libraries:{self.package}/base"
        return ["setpriv", "--pdeathsig", "KILL", "--", "env", libraries, f"{self.package}/usr/sbin/slapd", *words,
                "-f", f"{self.dir}/slapd.conf"]

    def start(self):
        urls = f"ldap://127.0.0.1:{self.port} ldaps://127.0.0.1:{self.tls_port}"
        with (self.dir / "requests").open("w") as log:
            self.process = subprocess.Popen(self.command("-d", "stats", "-h", urls), stdin=subprocess.DEVNULL,
                                            stderr=log)
        self.s.until("slapd", lambda: self.process.poll() is not None or is_listening(self.tls_port))
        self.s.equal(None, self.process.poll(), f"the end of slapd: {self.requests()}")

    def requests(self):
        """Its log since the last start."""
        return (self.dir / "requests").read_text(errors="replace")

    def stop(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        self.stop()
        shutil.rmtree(self.dir)


class LdapBackend(Slapd):
    """See `logins` for what a backend has. Its user is in `staff` through another group."""

    name = "ldap"
    user = "lena"
    login = (user, PASSWORD)
    wrong = (user, "wrong-ldap-s3cret")

    def __init__(self, s):
        super().__init__(s)
        names = r"'^(allowed\.|amq\.topic$)'"
        self.settings = f"""
            [logins.ldap]
            servers = ["ldaps://localhost:{self.tls_port}"]
            tls.ca = "{self.ca}"
            search_dn = "{SERVICE[0]}"
            search_password = "{SERVICE[1]}"
            user_base = "{ROOT}"
            group_base = "{GROUPS}"
            [[logins.ldap.groups]]
            name = "staff"
            tags = ["management"]
            permissions = [{{ vhost = "/", configure = {names}, write = {names}, read = {names}, keys = '^allowed' }}]
        """
