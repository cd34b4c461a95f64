#!/bin/sh
# Writes a certificate for localhost whose issuer is no root, and its key in clear and encrypted. The key protects nothing.
set -eu
cd "$(dirname "$0")"
new() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 36500 "$@"
}
new -subj /CN=root -keyout root.key -out root.pem
new -subj /CN=issuer -keyout issuer.key -out issuer.pem -CA root.pem -CAkey root.key
new -subj /CN=ann -keyout key.pem -out own.pem -CA issuer.pem -CAkey issuer.key \
  -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost
cat issuer.pem >>own.pem
cat issuer.pem root.pem >both.pem
for cipher in aes256 des3; do
  openssl pkcs8 -topk8 -in key.pem -v2 "$cipher" -iter 2 -passout pass:sesame -out "key-$cipher.pem"
done
rm root.key issuer.key issuer.pem
