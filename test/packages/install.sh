#!/usr/bin/env bash
# Installs the .deb, runs the service and removes the package, all in a temporary overlay
# of the root file system. Usage: install.sh DIR DEB SENDMAIL_DEB
# Run it as root, in new mount, PID and network namespaces.
set -euo pipefail
top=$1 deb=$2 links=$3 root=$1/root
step() { echo "== $*"; }
mount -t tmpfs -o size=1g tmpfs "$top"
mkdir "$top/changed" "$top/work" "$root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$top/changed,workdir=$top/work" "$root"
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/run"
cp "$deb" "$root/covey.deb"
cp "$links" "$root/covey-sendmail.deb"
ip link set lo up
inside() { chroot "$root" "$@"; }

step install
inside dpkg -i /covey.deb
inside getent passwd covey
[ -z "$(inside dpkg-query -W -f '${Conffiles}' covey)" ]
[ "$(inside stat -c %U:%a /var/lib/covey)" = covey:700 ]
inside test -s /usr/share/man/man8/covey.8.gz
inside test -s /usr/share/man/man8/covey-deliver.8.gz
# dpkg may be configured to skip documentation, but it lists the file all the same.
inside dpkg -L covey | grep -x /usr/share/doc/covey/THIRD-PARTY-NOTICES
inside dpkg -L covey | grep -x /usr/share/doc/covey/docs/guides/recovery.md
for service in lmtp socketmap auth; do inside grep -q "^$service .*unix:/run/covey/$service.sock" /etc/covey/covey.toml; done
inside grep -q '^https .*":443"' /etc/covey/covey.toml
inside grep -q '^unix_mode = "0666"' /etc/covey/covey.toml

step complete
inside bash -c '. /usr/share/bash-completion/completions/covey
COMP_WORDS=(covey user lis) COMP_CWORD=2; _covey; [ "${COMPREPLY[*]}" = list ]'

# Run the service with the user, capability and command from the systemd unit.
unit=$root/usr/lib/systemd/system/covey.service
key() { sed -n "s/^$1=//p" "$unit"; }
cap=$(key AmbientCapabilities | tr '[:upper:]' '[:lower:]')
cap=-all,+${cap#cap_}
run() {
  # shellcheck disable=SC2046 # the command is several words
  exec chroot "$root" setpriv --reuid "$(key User)" --regid "$(key Group)" --init-groups --no-new-privs --inh-caps "$cap" --ambient-caps "$cap" --bounding-set "$cap" \
    $(key ExecStart)
}
start() {
  : >"$top/out"
  run >"$top/out" 2>"$top/log" &
  service=$!
  until grep -q '^ready' "$top/out"; do
    kill -0 "$service" || { cat "$top/log"; exit 1; }
    read -rt 0.1 <> <(:) || true
  done
}

step serve
start
inside covey domain add example.org
echo secret | inside covey user add alice@example.org
exec 3<>/dev/tcp/127.0.0.1/25
read -r greeting <&3
[[ $greeting == 220* ]]
exec 3>&-

step "deliver, as an MTA's user"
deliver() { inside setpriv --reuid nobody --regid nogroup --clear-groups covey-deliver "$@"; }
printf 'Subject: hello\n\nhello\n' | deliver -f "" alice@example.org
code=0
printf 'Subject: hello\n\nhello\n' | deliver bob@example.org || code=$?
[ "$code" = 67 ]
[ "$(inside stat -c %a /run/covey)" = 755 ]

step "covey-sendmail"
[ "$(inside stat -c %U:%G:%a /var/spool/covey)" = covey:covey:3733 ]
for field in Provides Conflicts Replaces; do
  [ "$(dpkg-deb -f "$links" $field)" = mail-transport-agent ]
  [ -z "$(dpkg-deb -f "$deb" $field)" ]
done
inside dpkg -i /covey-sendmail.deb
inside newaliases | grep "covey alias import"
inside mailq
for sendmail in /usr/sbin/sendmail /usr/lib/sendmail; do
  code=0
  inside $sendmail root </dev/null || code=$?
  [ "$code" = 78 ] # host mail is not enabled
done
inside dpkg --force-depends --purge covey-sendmail
inside test ! -L /usr/sbin/sendmail
kill "$service"
wait "$service"

step "remove, and install again"
echo "# edited" >>"$root/etc/covey/covey.toml"
inside dpkg -r covey
inside test ! -e /usr/bin/covey
inside test -s /var/lib/covey/node.toml
inside dpkg -i /covey.deb
inside grep -x "# edited" /etc/covey/covey.toml
start
inside covey user show alice@example.org
kill "$service"
wait "$service"

step "purge keeps mail"
inside dpkg --purge covey | tee "$top/purge"
grep -q "rm -r /var/lib/covey" "$top/purge"
inside test ! -e /etc/covey
inside test -s /var/lib/covey/node.toml
inside getent passwd covey
inside dpkg -i /covey.deb
start
inside covey user show alice@example.org
kill "$service"
wait "$service"

step "purge keeps the cluster secret"
echo secret >"$root/etc/covey/cluster.secret"
inside dpkg --purge covey
inside test -s /etc/covey/cluster.secret
inside test ! -e /etc/covey/covey.toml
inside rm /etc/covey/cluster.secret
inside dpkg -i /covey.deb

step "purge keeps unsent mail"
inside touch /var/spool/covey/unsent.msg
inside dpkg --purge covey
inside rm /var/spool/covey/unsent.msg
inside dpkg -i /covey.deb

step "purge with an empty data directory"
inside find /var/lib/covey -mindepth 1 -delete
inside dpkg --purge covey
inside test ! -e /var/lib/covey
inside test ! -e /var/spool/covey
inside test ! -e /etc/covey
if inside getent passwd covey; then exit 1; fi
echo "all checks passed"
