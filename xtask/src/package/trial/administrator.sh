# Install, use, back up, restore, upgrade, remove.
must_fail() { if "$@"; then exit 1; fi; }
is_emulated() { test -e /usr/lib/foreign/troika; }
trap 'journalctl --no-pager --unit troika --unit rabbitmq-server | tail -n 40' EXIT

. /guide.sh
systemctl is-active troika
# Small systems leave out documents, so the one that the settings name is looked for in the package.
document=$(grep --only-matching '/usr/share/doc/.*' /etc/troika/troika.toml)
dpkg-deb --contents /troika.deb | grep " \.$document$"
dpkg-deb --contents /troika.deb | grep " \./usr/share/doc/troika/examples/rabbit.py$"
# An idle server needs few megabytes, whatever the binary's allocator is. An emulator needs more.
server=$(systemctl show --property MainPID --value troika)
is_emulated || test "$(awk '/RssAnon/ { print $2 }' "/proc/$server/status")" -lt 8000
troika queue declare orders
troika send queue://orders --body "before the backup"
systemctl reload troika
must_fail setpriv --reuid=nobody --regid=nogroup --clear-groups troika 2> refused
grep "only root and the user of the server" refused

# The service can read the key that root creates.
cd /etc/troika
troika certificates --host localhost >> troika.toml
systemctl restart troika
troika list certificates | grep tls/server.pem
cd ~

troika backup /var/backups/troika
troika send queue://orders --body "after the backup"
must_fail troika restore /var/backups/troika
systemctl stop troika
must_fail troika restore /var/backups/troika
troika restore --replace /var/backups/troika
systemctl start troika
troika queue peek orders > messages
grep "before the backup" messages
must_fail grep "after the backup" messages

# Settings and messages survive an upgrade.
echo '# changed' >> /etc/troika/troika.toml
dpkg --install /troika.deb
grep changed /etc/troika/troika.toml
troika queue peek orders | grep "before the backup"

sh /tools.sh
sh /usr/share/troika/bin/mqbroker -p | grep "^listenPort=10911$"
sh /usr/share/troika/bin/mqbroker -p -c /usr/share/troika/conf/dledger/broker-n1.conf | grep "^listenPort=30921$"

# RabbitMQ's name starts the same data with RabbitMQ's files, and stays the one that boots.
mkdir /etc/rabbitmq
printf 'default_user = app\ndefault_pass = sesame\n' > /etc/rabbitmq/rabbitmq.conf
service rabbitmq-server stop
must_fail troika status
service rabbitmq-server start
service rabbitmq-server status
troika rabbitmqctl authenticate_user app sesame
troika queue peek orders | grep "before the backup"
systemctl is-enabled rabbitmq-server
must_fail systemctl is-enabled troika
echo ACOOKIEOFANOTHERNODE > /var/lib/rabbitmq/.erlang.cookie
service rabbitmq-server restart
grep ACOOKIEOFANOTHERNODE /run/troika-rabbitmq/.erlang.cookie
troika log | grep "can join it at"
dpkg --install /troika.deb
systemctl is-active rabbitmq-server
systemctl stop rabbitmq-server
must_fail troika status

# A server that root starts by hand runs as the service's user, with the cookie that only root can read.
if ! is_emulated; then
    rabbitmq-server -detached
    troika log | grep "can join it at"
    rabbitmqctl add_vhost by-hand
    rabbitmqctl shutdown
    test -z "$(find /var/lib/troika ! -user troika)"
fi

# The service troika does not read RabbitMQ's files. It starts on their data once its own file has changed.
must_fail troika serve --config /etc/troika/troika.toml
rm -r /etc/rabbitmq
sed --in-place '1i log.level = "info"' /etc/troika/troika.toml

# A package with the files of RabbitMQ's gets the name, and gives it back.
mkdir -p theirs/DEBIAN theirs/lib/systemd/system theirs/usr/lib/rabbitmq/lib theirs/etc/init.d theirs/usr/sbin
printf 'Package: theirs\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: a\n' > theirs/DEBIAN/control
printf '[Service]\nExecStart=/bin/true\n' > theirs/lib/systemd/system/rabbitmq-server.service
echo theirs > theirs/etc/init.d/rabbitmq-server
echo /etc/init.d/rabbitmq-server > theirs/DEBIAN/conffiles
echo theirs > theirs/usr/sbin/rabbitmqctl
dpkg-deb --build theirs
dpkg --install theirs.deb
systemctl is-enabled troika
dpkg --install /troika.deb
systemctl cat rabbitmq-server | grep /bin/true
grep theirs /usr/sbin/rabbitmqctl
must_fail ls /usr/sbin/rabbitmq-plugins
dpkg --purge theirs
grep troika /usr/sbin/rabbitmqctl
systemctl cat rabbitmq-server | grep "troika rabbitmq-server"

# The same without systemd. The server then starts its own binary, which it cannot do in an emulator.
systemctl stop troika
is_emulated || unshare --mount sh -eux <<'END'
mount -t tmpfs tmpfs /run/systemd
dpkg --install /troika.deb
service rabbitmq-server start
service rabbitmq-server restart
service rabbitmq-server status
troika queue peek orders | grep "before the backup"
service rabbitmq-server stop
service rabbitmq-server status || test $? = 3
dpkg --install theirs.deb < /dev/null
grep theirs /etc/init.d/rabbitmq-server
dpkg --purge theirs
grep troika /etc/init.d/rabbitmq-server
END
systemctl start troika

# 0 is the best, 10 the worst; a service without restrictions has 9.6.
systemd-analyze security --threshold=20 --no-pager troika.service

dpkg --remove troika
must_fail systemctl is-active troika
dpkg --purge troika
test -e /var/lib/troika/node
must_fail ls /etc/init.d/rabbitmq-server
must_fail ls /usr/sbin/rabbitmqctl
must_fail ls /usr/bin/mqadmin
must_fail ls /etc/dpkg/dpkg.cfg.d/troika
must_fail systemctl cat rabbitmq-server
trap - EXIT
