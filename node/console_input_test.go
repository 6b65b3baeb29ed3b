package node

import (
	"bytes"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// previewImport uploads a list of accounts.
func (u *consoleUser) previewImport(list string) *consoleUser {
	u.t.Helper()
	var b bytes.Buffer // writes to it cannot fail
	form := multipart.NewWriter(&b)
	_ = form.WriteField("csrf", u.csrf)
	file, _ := form.CreateFormFile("file", "list.csv")
	_, _ = io.WriteString(file, list)
	_ = form.Close()
	return u.send(http.MethodPost, "/accounts/import/preview", form.FormDataContentType(), &b)
}

func TestConsoleUntidyInput(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	u.logIn("alice").post("/tokens", "name", "ci", "role", "operator", "domains", "example.org", "days", "30").expect(422, "Only a domain admin", "no tokens yet")

	const stored = "xn--bcher-kva.test"
	name := url.QueryEscape("Bücher.test")
	u.post("/domains", "name", "Bücher.test").expect(200, "was added", stored)
	u.get("/domains?q="+name).expect(200, stored)
	u.post("/domains/two-factor?name="+name).expect(200, "now optional")
	u.post("/domains/language?name="+name, "language", "tlh").expect(422, "use one of en, de", `value="en" selected`, ">English<")
	u.post("/domains/language?name="+name, "language", "ja").expect(200, "was saved", `value="ja" selected`)
	u.post("/accounts/new", "address", "ann@bücher.test", "name", "Ann Öl", "password", "a green tandem").expect(200, "was created")
	u.get("/accounts?q="+name).expect(200, "ann@"+stored, "Ann Öl")
	u.get("/accounts?q=a@"+name).expect(200, "ann@"+stored)
	u.post("/aliases/new", "address", "sales@bücher.test", "targets", "ann@bücher.test").expect(200, "was created")
	u.get("/aliases?q="+name).expect(200, "sales@"+stored)
	u.post("/accounts/rename?address=bob@example.org", "to", "ann@bücher.test").expect(409, "already an account")
	u.post("/accounts/rename?address=bob@example.org", "to", "sales@bücher.test").expect(409, "is an alias")
	u.post("/accounts/rename?address=ann@"+name, "to", "sales@bücher.test").expect(200, "The old address becomes an alias")
	if _, err := try(t, n, ops.DomainRemove, admin.Name{Name: stored}); err == nil {
		t.Fatal("a domain with an account was removed")
	}
	u.get("/audit?target="+name).expect(200, "domain.add", "Failed: in use")
	u.post("/accounts/share?address=bob@example.org", "delegate", "Ann@example.org, eve@example.org").expect(422, "Ann@example.org, eve@example.org&#34; is not a valid email address: enter only one address.")
	u.post("/accounts/share?address=bob@example.org", "delegate", "sales@bücher.test").expect(404, "is an alias", "!Sales@")
	u.get("/trace?q=ann@" + name).expect(200)

	export := u.get("/accounts/export").body
	u.expect(200, ",Ann Öl\r\n")
	u.previewImport(export).expect(200, "0 accounts will be created", "will be kept", "!will be replaced", "Ignored columns: used_bytes, messages, created.")
	u.previewImport("Email;Password;Quota (MB)\nnew@bücher.test;password;1,5\nsales@bücher.test;password;1\nodd@example.org;password;lots\nnone@example.org;;\nsum@example.org;5ebe2294ecd0e0f08eab7690d2a6ee69;\nx@nope.test;password;\n")
	u.expect(200, "3 accounts will be created", "1 of them will have no password", "3 lines will be skipped", "1.5\u00a0MiB", "is an alias", "Quota ignored", "none@example.org")
	u.confirmImport().expect(200, "3 created", "without a password: 1", "3 rejected", "!covey alias", "!covey domain")
}
