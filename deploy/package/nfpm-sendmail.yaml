# The links are a separate package, so that Covey can be installed next to another MTA.
name: covey-sendmail
arch: all
platform: linux
version: ${VERSION}
version_schema: none
section: mail
priority: optional
maintainer: Covey maintainers <covey-mail@users.noreply.github.com>
homepage: https://github.com/covey-mail/covey
description: |
  Covey as the system's mail transport agent
  The sendmail, mailq and newaliases commands, for cron, PHP and other programs.
contents:
  - {src: ../bin/covey, dst: /usr/sbin/sendmail, type: symlink}
  - {src: ../bin/covey, dst: /usr/lib/sendmail, type: symlink}
  - {src: ../bin/covey, dst: /usr/bin/mailq, type: symlink}
  - {src: ../bin/covey, dst: /usr/bin/newaliases, type: symlink}
rpm:
  buildhost: localhost # the default is the builder's host name, which is not reproducible
overrides:
  deb:
    depends: ["covey (>= ${VERSION})"]
    provides: [mail-transport-agent]
    conflicts: [mail-transport-agent]
    replaces: [mail-transport-agent]
  rpm:
    depends: ["covey >= ${VERSION}"]
    provides: [mail-transport-agent, MTA]
    conflicts: [mail-transport-agent, MTA]
