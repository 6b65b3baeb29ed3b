apiVersion: v2
name: covey
description: A clustered mail server with SMTP, IMAP, POP3 and webmail
type: application
version: 0.1.0
keywords: [mail, smtp, imap, pop3, webmail]
