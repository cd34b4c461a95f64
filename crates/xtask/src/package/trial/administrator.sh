# Install, use, back up, restore, upgrade, remove.
must_fail() { if "$@"; then exit 1; fi; }
trap 'journalctl --no-pager --unit troika | tail -n 40' EXIT

. /guide.sh
systemctl is-active troika
# Small systems leave out documents, so the one that the settings name is looked for in the package.
document=$(grep --only-matching '/usr/share/doc/.*' /etc/troika/troika.toml)
dpkg-deb --contents /troika.deb | grep " \.$document$"
dpkg-deb --contents /troika.deb | grep " \./usr/share/doc/troika/examples/rabbit.py$"
# An idle server needs few megabytes, whatever the binary's allocator is. An emulator needs more.
server=$(systemctl show --property MainPID --value troika)
test -e /etc/systemd/system/troika.service.d/emulator.conf ||
    test "$(awk '/RssAnon/ { print $2 }' "/proc/$server/status")" -lt 8000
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

sh /usr/share/troika/bin/mqbroker -p | grep "^listenPort=10911$"

# 0 is the best, 10 the worst; a service without restrictions has 9.6.
systemd-analyze security --threshold=20 --no-pager troika.service

dpkg --remove troika
must_fail systemctl is-active troika
dpkg --purge troika
test -e /var/lib/troika/node
trap - EXIT
