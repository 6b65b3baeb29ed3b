# Sends one message to alice with each program, as the user ann. The last line of each is
# "sent by PROGRAM", after a line with only a dot. Run it as root, in an overlay.
cat >/home/ann/send.sh <<'END'
umask 077
cd "$(mktemp -d)"
text() { printf '.\nsent by %s\n' "$1"; }
text mailx | bsd-mailx -s test -b bob alice
text mutt | mutt -e 'set copy=no dsn_notify=failure,delay dsn_return=hdrs' -s test alice@example.org
php -r 'exit(mail("alice@example.org", "test", ".\nsent by php", "From: Shop <bob@example.org>\nBcc: bob", "-fbob@example.org") ? 0 : 1);'
php -r 'require "Symfony/Component/Mailer/autoload.php";
foreach (["-bs", "-t"] as $mode) {
  $m = (new Symfony\Component\Mime\Email())->from("shop@example.org")->to("alice@example.org")->text(".\nsent by symfony $mode");
  (new Symfony\Component\Mailer\Transport\SendmailTransport("/usr/sbin/sendmail $mode"))->send($m);
}'
git init -q
git config user.name Ann
git config user.email ann@example.org
echo text >file
git add file
git commit -qm test -m "$(text git)"
git send-email --confirm=never --suppress-cc=all --to alice@example.org -1
END
setpriv --reuid ann --regid ann --clear-groups --no-new-privs --reset-env sh -ex /home/ann/send.sh

printf 'MAILTO=alice\n@reboot ann echo .; echo sent by cron\n' >/etc/crontab
rm -f /run/crond.reboot /run/crond.pid
cron # it ends with the PID namespace
