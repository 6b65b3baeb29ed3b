# Contents of the .deb and .rpm packages. Used by the build script in this directory.
name: covey
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: mail
priority: optional
maintainer: Covey maintainers <covey-mail@users.noreply.github.com>
homepage: https://github.com/covey-mail/covey
description: |
  Clustered mail server
  SMTP, LMTP, IMAP and POP3 on any number of hosts, with each mailbox
  replicated across several of them.
contents:
  - {src: covey, dst: /usr/bin/covey, file_info: {mode: 0755}}
  - {src: covey-deliver, dst: /usr/bin/covey-deliver, file_info: {mode: 0755}}
  - {src: covey.service, dst: /usr/lib/systemd/system/covey.service, file_info: {mode: 0644}}
  # In the .deb, postinstall creates the configuration. It copies the sample from outside
  # /usr/share/doc, which minimal systems leave out.
  - {src: covey.toml, dst: /usr/share/covey/covey.toml, file_info: {mode: 0644}}
  - {dst: /etc/covey, type: dir, packager: deb, file_info: {mode: 0755}}
  - {src: covey.toml, dst: /etc/covey/covey.toml, type: config|noreplace, packager: rpm, file_info: {mode: 0644}}
  - {src: covey.toml, dst: /usr/share/doc/covey/covey.toml, file_info: {mode: 0644}}
  - {src: manual, dst: /usr/share/doc/covey, type: tree}
  - {src: THIRD-PARTY-NOTICES, dst: /usr/share/doc/covey/THIRD-PARTY-NOTICES, file_info: {mode: 0644}}
  - {src: covey.8.gz, dst: /usr/share/man/man8/covey.8.gz, file_info: {mode: 0644}}
  - {src: covey.8.gz, dst: /usr/share/man/man8/covey-deliver.8.gz, type: symlink}
  - {src: completion.bash, dst: /usr/share/bash-completion/completions/covey, file_info: {mode: 0644}}
  - {src: completion.fish, dst: /usr/share/fish/vendor_completions.d/covey.fish, file_info: {mode: 0644}}
  - {src: completion.zsh, dst: /usr/share/zsh/vendor-completions/_covey, packager: deb, file_info: {mode: 0644}}
  - {src: completion.zsh, dst: /usr/share/zsh/site-functions/_covey, packager: rpm, file_info: {mode: 0644}}
scripts:
  postinstall: postinstall
  preremove: preremove
  postremove: postremove
rpm:
  buildhost: localhost # the default is the builder's host name, which is not reproducible
overrides:
  deb:
    depends: [passwd]
    recommends: [ca-certificates]
  rpm:
    depends: [shadow-utils]
