// Package samplemail builds test messages that look like real mail: they have the header fields of a
// delivery, a plain text and an HTML version, a quoted history and the footer of a mailing list. Code that
// reads more of a message than it should works with a message of three lines, but not with these.
package samplemail

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"hash/fnv"
	"html"
	"mime"
	"mime/quotedprintable"
	"strings"
)

// TechnicalWords occur in every message, but only where a reader does not see them.
var TechnicalWords = []string{
	"transfer", "content", "version", "received", "return", "results", "pass", "jan", "printable", "boundary", "charset",
	"multipart", "plain", "dkim", "esmtps", "mailer", "precedence", "helvetica", "untitled", "blockquote", "textonly",
}

// A Message describes a reply that came through a mailing list. Empty fields have defaults.
type Message struct {
	From, To string // as in a header field
	Subject  string
	Text     string // the new text
	Fields   string // more header fields, each ending in a line feed
	Files    []File
}

// A File is an attachment.
type File struct{ Name, Type, Content string }

// Unrelated returns a message that no test means to find.
func Unrelated() string { return Message{}.String() }

// String returns the message, with CRLF line endings.
func (m Message) String() string {
	m.From = cmp.Or(m.From, "Quill Vexley <quill@orchid.invalid>")
	m.To = cmp.Or(m.To, "growers@lists.orchid.invalid")
	m.Subject = cmp.Or(m.Subject, "Re: [growers] Repotting")
	m.Text = cmp.Or(m.Text, "Generic bark works nicely; my current mix dries quickly.")
	id := fnv.New64()
	fmt.Fprint(id, m.From, m.To, m.Subject, m.Text)
	text := fmt.Sprintf(header, m.From, m.To, mime.QEncoding.Encode("utf-8", m.Subject), id.Sum64()) + m.Fields + m.body()
	text = strings.ReplaceAll(text, "\r\n", "\n")
	return strings.ReplaceAll(text, "\n", "\r\n")
}

func (m Message) body() string {
	plain := encode(m.Text + plainEnd)
	rich := encode(fmt.Sprintf(htmlPage, strings.ReplaceAll(html.EscapeString(m.Text), "\n", "<br>")))
	body := fmt.Sprintf(alternatives, plain, rich)
	if len(m.Files) == 0 {
		return body
	}
	body = "Content-Type: multipart/mixed; boundary=\"=_mixed\"\n\n--=_mixed\n" + body
	for _, f := range m.Files {
		disposition := mime.FormatMediaType("attachment", map[string]string{"filename": f.Name})
		body += fmt.Sprintf(attachment, cmp.Or(f.Type, "application/octet-stream"), disposition, base64.StdEncoding.EncodeToString([]byte(f.Content)))
	}
	return body + "--=_mixed--\n"
}

func encode(text string) string {
	var b strings.Builder
	w := quotedprintable.NewWriter(&b)
	_, _ = w.Write([]byte(text)) // a Builder does not fail
	_ = w.Close()
	return b.String()
}

const header = `Return-Path: <growers-bounces@lists.orchid.invalid>
Received: from out.orchid.invalid (out.orchid.invalid [192.0.2.25])
	by mx.orchid.invalid with ESMTPS id 4Yk2pQ; Mon, 5 Jan 2026 09:14:07 +0000
Authentication-Results: mx.orchid.invalid; dkim=pass header.d=orchid.invalid; spf=pass
From: %s
To: %s
Subject: %s
Date: Mon, 5 Jan 2026 09:14:02 +0000
Message-ID: <%x@orchid.invalid>
List-Id: <growers.lists.orchid.invalid>
Precedence: list
X-Mailer: Postbird 11
MIME-Version: 1.0
`

const alternatives = `Content-Type: multipart/alternative; boundary="=_alternative"

--=_alternative
Content-Type: text/plain; charset=utf-8
Content-Transfer-Encoding: quoted-printable

%s
--=_alternative
Content-Type: text/html; charset=utf-8
Content-Transfer-Encoding: quoted-printable

%s
--=_alternative--
`

const plainEnd = `

On Sunday, Wren Juniper wrote:
> Which bark suits young
> orchids? <https://orchid.invalid/textonly>

_______________________________________________
Growers mailing list
`

const htmlPage = `<html><head><title>Untitled</title><style>p{font-family:Helvetica}</style></head><body><p>%s</p>
<div class="gmail_quote">On Sunday, Wren Juniper wrote:<blockquote>Which bark suits young orchids?</blockquote></div>
<div>_______________________________________________<br>Growers mailing list</div></body></html>
`

const attachment = `--=_mixed
Content-Type: %s
Content-Disposition: %s
Content-Transfer-Encoding: base64

%s
`
