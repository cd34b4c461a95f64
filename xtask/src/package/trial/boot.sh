#!/bin/sh
# boot.sh FOLDER PACKAGE ARCHITECTURE [EMULATOR]: starts a copy of this system, which installs the package
# and uses it. Root's home has the files of FOLDER/packages, among them PACKAGE.
set -eu
cd "$1"
mkdir -p memory system
mount -t tmpfs tmpfs memory
mkdir memory/changes memory/work
mount -t overlay overlay -o "lowerdir=/,upperdir=memory/changes,workdir=memory/work" system
# Some machines forbid packages to start services.
rm -f system/usr/sbin/policy-rc.d
# The index of all manual pages takes seconds.
rm -f system/var/lib/man-db/auto-update
cp packages/* system/root/
ln -s "root/${2##*/}" "system/troika.${2##*.}"
cp administrator.sh guide.sh tools.sh system/
cp trial.service system/etc/systemd/system/
if [ $# -gt 3 ]; then
    dpkg --root=system --add-architecture "$3"
    # A script has the place of the binary, so that services and tools get the emulator, too.
    mkdir system/usr/lib/foreign
    chroot system dpkg-divert --quiet --no-rename --divert /usr/lib/foreign/troika /usr/bin/troika
    printf '#!/bin/sh\nexec %s /usr/lib/foreign/troika "$@"\n' "$4" > system/usr/bin/troika
    chmod 755 system/usr/bin/troika
    # It generates code, which the units forbid.
    for name in troika rabbitmq-server; do
        mkdir "system/etc/systemd/system/$name.service.d"
        printf '[Service]\nMemoryDenyWriteExecute=no\n' > "system/etc/systemd/system/$name.service.d/emulator.conf"
    done
fi
if ! systemd-nspawn --quiet --directory system --machine "trial-$$" --register=no --keep-unit \
    --private-network --boot systemd.unit=trial.service systemd.default_timeout_start_sec=900 \
    < /dev/null > memory/boot.log 2>&1
then
    cat memory/boot.log system/trial.log
    exit 1
fi
