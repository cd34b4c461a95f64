"""The certificates that the files of a case name, in the folder `@TLS@`.

Each has `NAME.pem` and `NAME-key.pem`. `locked-key.pem` is the server's key with the password `changeit`, which
also opens Java's stores `server.p12` and `ca.jks`. `revoked.crl` lists the certificate of `bob`.
"""

import base64
import hashlib
import ssl
import struct
import subprocess
from pathlib import Path

PASSWORD = "changeit"
AUTHORITY = "basicConstraints=critical,CA:true"
LEAF = "basicConstraints=CA:false"

# The name, the issuer and the extensions of each. The subject is `CN=NAME`.
CERTIFICATES = [
    ("ca", None, [AUTHORITY]),
    ("branch", "ca", [AUTHORITY]),
    ("server", "ca", [LEAF, "subjectAltName=DNS:localhost,IP:127.0.0.1,IP:10.77.0.1"]),
    ("ann", "ca", [LEAF, "subjectAltName=DNS:first.example,DNS:second.example,URI:urn:device:7"]),
    ("bob", "ca", [LEAF]),
    # Its chain has an intermediate certificate.
    ("deep", "branch", [LEAF]),
    ("stranger", None, [LEAF]),
]


def create(folder: Path) -> None:
    def openssl(words: str) -> None:
        subprocess.run(["openssl", *words.split()], cwd=folder, check=True, capture_output=True)

    (folder / "openssl.cnf").write_text("[req]\ndistinguished_name = names\n[names]\n[ca]\ndefault_ca = own\n"
                                        "[own]\ndatabase = index\ncrlnumber = number\ndefault_md = sha256\n"
                                        "default_crl_days = 2\n")
    for name, issuer, extensions in CERTIFICATES:
        signer = f"-CA {issuer}.pem -CAkey {issuer}-key.pem" if issuer else ""
        openssl(f"req -config openssl.cnf -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 {signer} "
                f"-subj /CN={name} -out {name}.pem -keyout {name}-key.pem -addext {' -addext '.join(extensions)}")
    with (folder / "deep.pem").open("a") as chain:
        chain.write((folder / "branch.pem").read_text())
    openssl(f"pkcs8 -topk8 -in server-key.pem -out locked-key.pem -passout pass:{PASSWORD}")
    openssl(f"pkcs12 -export -in server.pem -inkey server-key.pem -out server.p12 -passout pass:{PASSWORD}")
    (folder / "index").touch()
    (folder / "number").write_text("01\n")
    for words in ["-revoke bob.pem", "-gencrl -out revoked.crl"]:
        openssl(f"ca -config openssl.cnf -cert ca.pem -keyfile ca-key.pem {words}")
    (folder / "ca.jks").write_bytes(trust_store(ssl.PEM_cert_to_DER_cert((folder / "ca.pem").read_text())))


def token(key: Path, claims: str) -> str:
    """A JWT with the key id `k`, signed with ES256."""
    def encoded(data: bytes) -> bytes:
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    signed = encoded(b'{"alg": "ES256", "kid": "k"}') + b"." + encoded(claims.encode())
    sequence = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", key], input=signed)
    end = 4 + sequence[3]
    signature = b"".join(int.from_bytes(number).to_bytes(32) for number in (sequence[4:end], sequence[end + 2:]))
    return (signed + b"." + encoded(signature)).decode()


def trust_store(certificate: bytes) -> bytes:
    """In Java's format JKS, which OpenSSL does not write."""
    store = struct.pack(">IIIIH2sQH5sI", 0xFEEDFEED, 2, 1, 2, 2, b"ca", 0, 5, b"X.509", len(certificate)) + certificate
    return store + hashlib.sha1(PASSWORD.encode("utf-16-be") + b"Mighty Aphrodite" + store).digest()
