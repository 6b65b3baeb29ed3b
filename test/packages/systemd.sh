#!/usr/bin/env bash
# Follows the manual with /srv/old.deb and /srv/new.deb. It deletes Covey's data, so it is only
# for the container that TestSystemd creates.
set -Eeuo pipefail
[ -e /.dockerenv ]
[ -e /srv/old.deb ]
cd /srv
exec 2>&1
trap 'echo "FAILED in line $LINENO: $BASH_COMMAND" >&2' ERR
trap '[ $? = 0 ] || { systemctl status covey || true; journalctl -u covey -n 40; }' EXIT

config=/etc/covey/covey.toml data=/var/lib/covey dropins=/etc/systemd/system/covey.service.d
user=alice@example.org password='plum harbor violin 42'
backups=/var/backups/covey/ key=/etc/covey/backup.key
uses=0

step() { echo "== $*"; }
fails() { ! "$@"; }
property() { systemctl show --value -p "$1" covey; }
client() { curl -fsSk -m 60 -u "$user:$password" "$@"; }

# prints PATTERN COMMAND... ignores the command's exit status.
prints() {
  local text
  text=$("${@:2}" 2>&1) || true
  grep -E -- "$1" <<<"$text" || { echo "no '$1' in: $text"; return 1; }
}

eventually() {
  local deadline=$((SECONDS + 90))
  until "$@" >attempt 2>&1; do
    ((SECONDS < deadline)) || { cat attempt; return 1; }
    sleep 0.2
  done
  cat attempt
}

# Checks that the installed binary is serving, with the operator's configuration.
running() {
  systemctl is-active covey
  systemctl is-enabled covey
  sha256sum -c config.sum
  prints '^install ok installed$' dpkg-query -W -f '${Status}' covey
  [ "$(setpriv --reuid covey --regid covey --clear-groups --inh-caps +net_bind_service --ambient-caps +net_bind_service \
    readlink "/proc/$(property MainPID)/exe")" = /usr/bin/covey ] # not "(deleted)"
  eventually covey health
}

default_calendar() {
  client -X PROPFIND -H 'Depth: 0' -d '<propfind xmlns="DAV:"><prop><current-user-principal/></prop></propfind>' https://localhost/dav/ |
    sed -nE 's|.*/dav/principals/([^/]+)/.*|https://localhost/dav/calendars/\1/default|p'
}

# Checks that every message has its UID, and that every event is there.
intact() {
  for i in $(seq $uses); do
    eventually prints "^Subject: message $i\b" client "imaps://localhost/INBOX;UID=$i"
    prints "^SUMMARY:event $i\b" client "$calendar/$i.ics"
  done
}

uidvalidity() { client imaps://localhost -X 'STATUS INBOX (UIDVALIDITY)'; }

# Adds a message and an event, and makes a backup.
use() {
  running
  uses=$((uses + 1))
  printf '%s\r\n' "From: $user" "To: $user" "Subject: message $uses" "" hello >message
  client smtps://localhost --mail-from $user --mail-rcpt $user -T message
  printf '%s\r\n' BEGIN:VCALENDAR VERSION:2.0 PRODID:test BEGIN:VEVENT UID:$uses DTSTAMP:20300101T000000Z \
    DTSTART:20300101T100000Z "SUMMARY:event $uses" END:VEVENT END:VCALENDAR >event
  client -H 'Content-Type: text/calendar' -T event "$calendar/$uses.ics"
  intact
  [ -e uidvalidity ] || uidvalidity >uidvalidity
  uidvalidity | cmp - uidvalidity
  covey backup run --to $backups --key-file $key
  covey backup verify --from $backups --key-file $key
}

set_up() {
  covey init --hostname mail.example.org --account $user <<<"$password" >/dev/null
}

renew() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90 -subj "/CN=$1" \
    -addext subjectAltName=DNS:mail.example.org -keyout key.pem -out cert.pem
  install -o covey -m 0600 key.pem cert.pem /etc/covey
}
serves() { prints "subject=CN ?= ?$1" openssl s_client -connect localhost:993; }

empty_data() {
  systemctl stop covey
  find $data -mindepth 1 -delete
}

eventually prints 'running|degraded' systemctl is-system-running

step "install the old release"
apt install -y ./old.deb
set_up
renew first
sed -i '/^\[tls\]/a cert = "/etc/covey/cert.pem"\nkey = "/etc/covey/key.pem"' $config
sha256sum $config >config.sum
systemctl enable --now covey
calendar=$(default_calendar)
use

step "upgrade without finalizing"
mkdir $dropins
printf '[Service]\nEnvironment=COVEY_CLUSTER_FINALIZE=manual\n' >$dropins/finalize.conf
apt install -y ./new.deb
use
eventually prints 'covey cluster finalize' covey status
prints ' / / ro,' cat "/proc/$(property MainPID)/mountinfo" # the sandbox is in force
set_up # records the cluster, and the old release must tolerate that

step reload
pid=$(property MainPID)
serves first
renew second
systemctl reload covey
eventually prints 'reloaded the certificates' journalctl -u covey -p info..info
serves second

step "a failed reload is a warning"
chown root /etc/covey/key.pem
systemctl reload covey
eventually prints 'key.pem: permission denied' journalctl -u covey -p warning..warning
fails prints level=INFO journalctl -u covey -p warning >/dev/null
prints 'key.pem: permission denied' covey status
serves second
[ "$(property MainPID)" = "$pid" ]
chown covey /etc/covey/key.pem

step "go back"
apt install -y --allow-downgrades ./old.deb
use

step "go forward and finalize"
apt install -y ./new.deb
use
covey cluster finalize --yes
use
covey check --cluster --contents

step "the old release refuses to start, and the new one recovers"
fails apt install -y --allow-downgrades ./old.deb
eventually prints 'covey: .*format' journalctl -u covey
fails covey health
apt install -y ./new.deb
use
covey check --cluster --contents

step "data that is too new"
systemctl stop covey
cp $data/node.toml node.toml
sed -i 's/^version = .*/version = 99/' $data/node.toml
fails systemctl start covey
eventually prints 'Status: "Failed: .*layout version 99' systemctl status covey
eventually prints 'layout version 99' journalctl -u covey -p err
systemctl stop covey
cp node.toml $data/node.toml

step "an upgrade leaves a stopped node stopped"
prints 'Covey is not running' dpkg -i new.deb
fails systemctl is-active covey
systemctl start covey

step "remove, and install again"
apt remove -y covey
fails systemctl is-active covey
apt install -y ./new.deb
use

step "an empty data directory is refused, and can be restored"
empty_data
fails systemctl start covey
eventually prints 'Status: "Failed: .*disk is mounted' systemctl status covey
prints 'disk is mounted' covey status
[ -z "$(ls -A $data)" ]
systemctl stop covey
covey restore --from $backups --key-file $key --data $data
systemctl start covey
running
intact

step "a slow start outlasts the timeout and a SIGHUP"
install -o covey -m 0600 $data/cluster.secret /etc/covey
empty_data
covey init --force --join 127.0.0.1:17947 --secret-file /etc/covey/cluster.secret >/dev/null
printf '[Service]\nTimeoutStartSec=5s\n' >$dropins/timeout.conf
systemctl daemon-reload
systemctl start --no-block covey
waiting='waiting for other nodes: 127.0.0.1:17947.*refused'
eventually prints "Status: \"Starting: $waiting" systemctl status covey
pid=$(property MainPID)
kill -HUP "$pid"
# The node logs this line every ten seconds.
logged_twice() { [ "$(journalctl _PID="$pid" | grep -c 'waiting for other nodes')" -ge 2 ]; }
eventually logged_twice
prints "$waiting" covey status
prints "$waiting" covey doctor
systemd-run --unit other covey serve --data /srv/other --port-offset 10000 --secret-file /etc/covey/cluster.secret
eventually systemctl is-active covey
[ "$(property MainPID)" = "$pid" ]
[ -z "$(property StatusText)" ]
empty_data
systemctl stop other
rm $dropins/timeout.conf

step "purge, and start over on a system without documentation"
apt purge -y covey
[ ! -e $config ]
[ ! -e $config.initialized ]
[ -z "$(find /etc/systemd -name covey.service)" ]
echo 'path-exclude=/usr/share/doc/*' >/etc/dpkg/dpkg.cfg.d/nodoc
apt install -y ./new.deb
fails systemctl is-active covey
echo '# Comments do not make covey init ask for --force.' >>$config
set_up
sha256sum $config >config.sum
systemctl enable --now covey
running

step "install a release whose conffile dpkg has never seen"
empty_data
apt install -y --allow-downgrades -o Dpkg::Options::=--force-confold ./old.deb
systemctl start covey
running

step "removing the old release disables the service, and the new one says so"
apt remove -y covey
prints 'systemctl enable --now covey' apt install -y ./new.deb
systemctl enable --now covey
running
echo "all checks passed"
