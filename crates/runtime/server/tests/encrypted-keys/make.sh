#!/bin/sh
# Writes two keys in clear, and encrypted in each form. They protect nothing.
set -eu
cd "$(dirname "$0")"
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out ec.pem
openssl genpkey -algorithm RSA -out rsa.pem
write() {
  name=$1
  shift
  openssl "$@" -provider legacy -provider default -in "${name%%-*}.pem" -passout pass:sesame -out "$name.pem"
}
write ec-pkcs8-default pkey -aes256
write ec-pkcs8-aes192 pkcs8 -topk8 -v2 aes192 -v2prf hmacWithSHA512
write ec-pkcs8-sha1 pkcs8 -topk8 -v2 aes128 -v2prf hmacWithSHA1
write ec-pkcs8-md5 pkcs8 -topk8 -v1 PBE-MD5-DES
write ec-pkcs8-3des pkcs8 -topk8 -v1 PBE-SHA1-3DES
for cipher in aes128 aes192 des3 des; do
  write "ec-traditional-$cipher" pkey -traditional "-$cipher"
done
write rsa-traditional-aes256 pkey -traditional -aes256
