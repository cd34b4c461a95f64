#!/bin/sh
# assemble.sh BINARY FOLDER DOWNLOADS [ARCHITECTURE]: writes all files of the image into FOLDER, on Debian.
#
# The Dockerfile copies them into its last stage. FOLDER also gets that stage as a Dockerfile of its own, so that
# `podman build FOLDER` makes the image of a given binary. DOWNLOADS keeps Debian's packages for the next run.
# With TROIKA_BASE=debian, it leaves out what an image of Debian has or can install.
# RABBITMQ_IDS has the numbers of the user and the group `rabbitmq`.
set -eu
umask 022
sources=$(dirname "$(realpath "$0")")
binary=$(realpath "$1")
image=$(realpath -m "$2")
downloads=$(realpath -m "$3")
architecture=${4:-$(dpkg --print-architecture)}
base=${TROIKA_BASE:-scratch}
rabbitmq_ids=${RABBITMQ_IDS:-999:999}
if ! echo "$base $rabbitmq_ids" | grep -Eqx 'scratch [1-9][0-9]*:[0-9]+|.* 999:999'; then
    echo "RABBITMQ_IDS must be two numbers such as 100:101, and needs the base scratch" >&2
    exit 2
fi

rocketmq_scripts='mqadmin mqbroker mqcontroller mqnamesrv mqproxy mqshutdown tools.sh'
rocketmq_home=usr/share/troika/rocketmq
# The last release of each line. A link for each release makes all their paths the same.
rocketmq_releases='4.2.0 4.3.2 4.4.0 4.5.2 4.6.1 4.7.1 4.8.0 4.9.8 5.0.0 5.1.4 5.2.0 5.3.4 5.4.2 5.5.2'
# What scripts expect of any Linux, as far as BusyBox has it.
applets='awk base64 basename cat chgrp chmod chown cmp cp cut date dd df diff dirname du echo egrep expr false fgrep
    find grep gunzip gzip head hostname id kill ln ls md5sum mkdir mkfifo mktemp mv nproc od paste pidof printf ps pwd
    readlink realpath rm rmdir sed seq sha1sum sha256sum sha512sum sleep sort stat su sync tac tail tar tee test touch
    tr true uname uniq wc wget which whoami xargs yes'

# What an image without a base needs. Debian has its own, and its /bin and /lib are links that no folder may replace.
system() {
    libraries
    debian_program busybox busybox
    each "$applets" link busybox bin/
    for name in env timeout; do
        script launcher $name
        link /usr/bin/$name bin/$name
    done
    # Unlike BusyBox's shell, Bash has /dev/tcp, and looks for `sh mqbroker` on the PATH.
    debian_program bash bash-static
    link bash bin/sh
    each 'group nsswitch.conf passwd' file etc/
    sed -i "/^rabbitmq:/ s/999:999/$rabbitmq_ids/" etc/passwd
    sed -i "/^rabbitmq:/ s/999/${rabbitmq_ids#*:}/" etc/group
    script apk apk
    script curl curl
    script nc nc
    script netstat netstat
    script nohup nohup
    script runuser runuser
    link /usr/bin/activemq bin/activemq
    link /usr/bin/mqshutdown bin/mqshutdown
    link /usr/bin/tools.sh bin/tools.sh
    mkdir -p root var/lib
    install -d -m 1777 tmp
}

contents() {
    install -D -m 755 "$binary" usr/bin/troika
    script docker-entrypoint.sh docker-entrypoint.sh
    link /usr/bin/docker-entrypoint.sh usr/local/bin/docker-entrypoint.sh
    link /usr/bin/docker-entrypoint.sh usr/local/bin/entrypoint.sh
    # A container may run as any user.
    install -d -m 1777 ../state/troika ../state/rabbitmq

    # In place of RabbitMQ's images.
    script script rabbitmq-server
    script gosu gosu
    link gosu usr/bin/su-exec
    each 'rabbitmqctl rabbitmqadmin rabbitmq-diagnostics rabbitmq-plugins' link troika usr/bin/
    each 'rabbitmq-queues rabbitmq-streams rabbitmq-upgrade' link troika usr/bin/
    link /usr/bin/ opt/rabbitmq/sbin
    link /usr/bin/ opt/bitnami/rabbitmq/sbin
    link /usr/bin/docker-entrypoint.sh opt/bitnami/scripts/rabbitmq/entrypoint.sh
    file opt/bitnami/scripts/liblog.sh
    mkdir -p etc/rabbitmq/conf.d opt/bitnami/rabbitmq/plugins var/log
    install -d -m 1777 var/log/rabbitmq

    # In place of ActiveMQ's.
    script script activemq
    folder activemq usr/share/troika/activemq
    for home in opt/activemq opt/apache-activemq; do
        folder activemq $home/conf
        link /usr/bin/activemq $home/bin/activemq
    done

    # In place of RocketMQ's.
    (cd "$sources/../rocketmq" && find conf -type f) | while read -r name; do
        install -D -m 644 "$sources/../rocketmq/$name" "$rocketmq_home/$name"
    done
    # Their broker.conf has this line. Outside the image, it would shorten the retention of --enable-proxy.
    printf '\nfileReservedTime=48\n' >> $rocketmq_home/conf/broker.conf
    link /usr/bin/docker-entrypoint.sh $rocketmq_home/bin/docker-entrypoint.sh
    for name in $rocketmq_scripts; do
        script rocketmq-script "$name"
        link "/usr/bin/$name" "$rocketmq_home/bin/$name"
        # Its chart runs `./mqbroker` in the working directory, without the entry point.
        link "/usr/bin/$name" "./$name"
    done
    # Set-ups edit these or mount their own, for Java's heap. A mount would replace the target of a link.
    for name in play.sh runbroker.sh runserver.sh; do
        install -m 755 "$sources/bin/rocketmq-script" "$rocketmq_home/bin/$name"
    done
    # With `USER rocketmq`, the logs and the marks for mqshutdown go there.
    install -d -m 1777 home/rocketmq
    for last in $rocketmq_releases; do
        for number in $(seq 0 "${last##*.}"); do
            link ../../$rocketmq_home "home/rocketmq/rocketmq-${last%.*}.$number"
            link ../$rocketmq_home "opt/rocketmq-${last%.*}.$number"
        done
    done
}

# script SOURCE NAME: installs a script of the folder `bin` as a command.
script() { install -D -m 755 "$sources/bin/$1" "usr/bin/$2"; }

# file PATH: installs the file of that name from the folder `files`.
file() { install -D -m 644 "$sources/files/${1##*/}" "$1"; }

# folder SOURCE PATH: installs a folder of the folder `files`.
folder() { install -D -m 644 -t "$2" "$sources/files/$1"/*; }

# link TARGET PATH
link() {
    [ -d "${2%/*}" ] || mkdir -p "${2%/*}"
    ln -s "$1" "$2"
}

# each NAMES COMMAND...: runs the command for each name, with the name appended to its last word.
each() {
    names=$1
    shift
    # shellcheck disable=SC2145 # Joining is meant.
    for one in $names; do "$@""$one"; done
}

# The shared libraries of the binary. A static one, and one for another processor, has none.
libraries() {
    for library in $(ldd "$binary" 2> /dev/null | grep -o '/[^ ]*'); do
        install -D -m 755 "$library" ".$library"
    done
    [ -z "${library:-}" ] || each 'libc6/copyright libgcc-s1/copyright' own_licence usr/share/doc/
}

own_licence() { install -D -m 644 "/$1" "$1"; }

# debian_program NAME FILE: installs Debian's static build of a program, with its licence.
debian_program() {
    unpacked=$downloads/$1-$architecture
    [ -d "$unpacked" ] || (download "$1-static")
    install -D -m 755 "$(find "$unpacked" -type f -path "*/bin/$2")" "bin/$1"
    install -D -m 644 "$unpacked/usr/share/doc/$1-static/copyright" "usr/share/doc/$1-static/copyright"
}

# It has its own lists of packages, so that the machine need not know the architecture.
download() {
    mkdir -p "$downloads"
    scratch=$(mktemp -d "$downloads/unfinished.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    cd "$scratch"
    mkdir -p lists/partial
    apt() {
        apt-get -qq -o Dir::State::Lists="$scratch/lists" -o Dir::Cache="$scratch" -o APT::Sandbox::User=root \
            -o APT::Architectures="$architecture" -o APT::Architecture="$architecture" "$@"
    }
    apt update
    apt download "$1"
    dpkg-deb --extract "$1"_*.deb files
    mv -T files "$unpacked" || [ -d "$unpacked" ]
}

mkdir -p "$image"
mkdir "$image/root"
sed -n '/^FROM ..BASE.$/,$ { s|^FROM .*|FROM scratch|; s| --from=build||; s| /image/| |; p; }' \
    "$sources/../../Dockerfile" > "$image/Dockerfile"
cd "$image/root"
case $base in
    scratch) system ;;
    debian) rm ../Dockerfile ;;
    *) echo "the base must be scratch or debian, and not $base" >&2 && exit 2 ;;
esac
contents
