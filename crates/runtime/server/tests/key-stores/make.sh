#!/bin/sh
# Writes the key stores of the tests. Their key protects nothing.
set -eu
cd "$(dirname "$0")"
rm -f ./*.jks ./*.p12
new() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 36500 "$@"
}
new -subj /CN=authority -keyout ca.key -out ca.pem
new -subj /CN=localhost -keyout own.key -out own.pem -CA ca.pem -CAkey ca.key \
  -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost
pack() {
  openssl pkcs12 -export -inkey own.key -in own.pem -certfile ca.pem -passout pass:sesame -iter 2 "$@"
}
pack -out openssl.p12
pack -out legacy.p12 -legacy
for format in jks:jks p12:pkcs12; do
  keytool -importkeystore -srckeystore openssl.p12 -srcstorepass sesame \
    -destkeystore "keytool.${format%:*}" -deststoretype "${format#*:}" -deststorepass sesame
  keytool -importcert -noprompt -file ca.pem -keystore "trust.${format%:*}" -storetype "${format#*:}" -storepass sesame
done
rm ca.key ca.pem own.key own.pem
