package webmail

import (
	"encoding/base64"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
)

// logoOf returns an image of the given size, and a signature that has it.
func logoOf(size int) (image, signature string) {
	image = "\x89PNG\r\n\x1a\n" + strings.Repeat("x", size-8)
	return image, `<div><b>Alice</b></div><img src="data:image/png;base64,` + base64.StdEncoding.EncodeToString([]byte(image)) + `" alt="">`
}

func TestFormattedSignature(t *testing.T) {
	s := newSite(t)
	image, signature := logoOf(submission.MaxSignatureImages)
	save := func(field, value string) int {
		return s.do("/settings/mail", url.Values{"undo": {"0"}, field: {value}}).Code
	}
	save("html:signature", signature)
	save("signature", "Alice") // without JavaScript, and with the same text
	page := s.shows("/write", "\n-- \nAlice</textarea>", `<template class="signature"><div><div><b>Alice</b>`, "-base64")
	m := regexp.MustCompile(`<template class="signature">(.*src="([^"]*)".*?)</template>`).FindStringSubmatch(page)
	if m == nil {
		t.Fatal("no logo")
	}
	if got := s.do(html.UnescapeString(m[2]), nil).Body.String(); got != image {
		t.Errorf("the editor gets the logo %.100q", got)
	}
	id := submission.NewID()
	s.postDraft("/save", "id", id, "html", m[1])
	s.shows("/source?folder=Drafts&uid=1", "multipart/related", `<img src="cid:`, "Content-Disposition: inline", "Content-Type: image/png", "-data:image")

	_, tooLarge := logoOf(submission.MaxSignatureImages + 1)
	if w := s.do("/settings/mail", url.Values{"undo": {"0"}, "html:signature": {tooLarge}}); w.Code != http.StatusRequestEntityTooLarge ||
		!strings.Contains(w.Body.String(), "at most 64 KB") || !strings.Contains(w.Body.String(), tooLarge) {
		t.Errorf("a logo that is too large: status %d", w.Code)
	}

	// An earlier version changes only the text. The draft has its own copy of the logo.
	if err := account.New(account.Config{Directory: s.cfg.Directory}, s.alice, s.account()).UpdatePreferences(t.Context(), func(p *account.Preferences) { p.Signature = "Al" }); err != nil {
		t.Fatal(err)
	}
	s.shows("/write", "\n-- \nAl</textarea>", `-class="signature"`)
	s.postDraft("/save", "id", id, "html", m[1])
	s.shows("/source?folder=Drafts&uid=2", "Content-Type: image/png")
	if w := s.postDraft("/send", "id", submission.NewID(), "to", "bob@example.org", "subject", "Hi", "html", "<div>My words</div>"+m[1]); w.Code != http.StatusBadRequest ||
		!strings.Contains(w.Body.String(), "logo is no longer available") || !strings.Contains(w.Body.String(), "My words") {
		t.Errorf("sending without the logo: status %d, %s", w.Code, w.Body)
	}
	s.keep("INBOX", "From: bob@example.net\nContent-Type: text/html\n\n<b>hi</b><img src=\"cid:stripped@logo.invalid\">\n")
	s.shows("/write?answer=forward&folder=INBOX&uid=1", "-stripped") // it would prevent sending
	save("signature", "Al")
	if records, err := s.account().Records(t.Context(), storage.PreferencesRecord); err != nil || len(records) != 1 {
		t.Errorf("%d records are left, error %v", len(records), err)
	}
}

func TestSignaturesShareOneLimit(t *testing.T) {
	s := newSite(t)
	_, signature := logoOf(submission.MaxSignatureImages)
	form := url.Values{"undo": {"0"}}
	for i := range 24 { // each has 85 KB
		alias := fmt.Sprintf("a%02d@example.org", i)
		if err := s.cfg.Directory.AddAlias(t.Context(), directorytest.Address(t, alias), s.alice.Address); err != nil {
			t.Fatal(err)
		}
		form["signature:"+alias], form["html:signature:"+alias] = []string{""}, []string{signature}
		if i%12 < 11 {
			continue
		}
		form.Set("signature", fmt.Sprint("Main ", i))
		if w := s.do("/settings/mail", form); strings.Contains(w.Body.String(), "at most 2 MB together") != (i > 11) {
			t.Errorf("%d signatures: status %d", i+1, w.Code)
		}
		form = url.Values{"undo": {"0"}}
	}
	s.shows("/write", "\n-- \nMain 11</textarea>") // the rejected form changed nothing

	s.cfg.Memory = memory.New(128<<20, 0)
	if _, err := s.cfg.Memory.Reserve(t.Context(), 124<<20); err != nil {
		t.Fatal(err)
	}
	if w := s.do("/picture?id=x@logo.invalid&letter="+submission.NewID(), nil); w.Code != http.StatusServiceUnavailable {
		t.Errorf("reading 1 MB of signatures with 4 MiB left: status %d", w.Code)
	}
}

func TestDelegateSignature(t *testing.T) {
	s := newSite(t)
	dir := s.cfg.Directory
	support, bob := directorytest.Add(t, dir, "support@example.org", secretHash), directorytest.Add(t, dir, "bob@example.org", secretHash)
	mail := s.mail.Service.Account(support.ID, support.Shard, 0)
	owner := account.New(account.Config{Directory: dir}, support, mail)
	if err := owner.UpdatePreferences(t.Context(), func(p *account.Preferences) { p.Signature = "The team" }); err != nil {
		t.Fatal(err)
	}
	support.Delegate = &directory.Delegate{Account: bob} // whose share has ended
	if err := account.New(account.Config{Directory: dir}, support, mail).SetDelegateSignature(t.Context(), &account.Signature{Text: "Bob", HTML: "<b>Bob</b>"}); err != nil {
		t.Fatal(err)
	}
	if err := dir.SetShare(t.Context(), directory.Share{Owner: support.ID, Delegate: s.alice.ID, Rights: directory.Rights{ReadOnly: true, SendAs: true}}); err != nil {
		t.Fatal(err)
	}
	prefix := httpd.SharedPrefix(support.Address)
	s.do(prefix+httpd.OpenPath, nil)
	s.shows(prefix+"/write", "\n-- \nThe team</textarea>", "-Bob", `href="`+prefix+`/settings/signature"`)

	for _, tt := range []struct {
		form url.Values
		want string
	}{
		{url.Values{"signature": {" "}}, "\n-- \nThe team</textarea>"},
		{url.Values{"unsigned": {"1"}}, "-\n-- \n"},
		{url.Values{"signature": {""}, "html:signature": {"<i>Alice</i>, Support"}}, "\n-- \nAlice, Support</textarea>"},
	} {
		if w := s.do(prefix+"/settings/signature", tt.form); w.Code != http.StatusSeeOther {
			t.Fatalf("%v: status %d, %s", tt.form, w.Code, w.Body)
		}
		s.shows(prefix+"/write", tt.want)
	}
	s.shows(prefix+"/settings/signature", "<i>Alice</i>, Support", "-signatureform")
	s.shows("/write", "-, Support")
	stored, err := owner.Signatures(t.Context())
	if err != nil || stored.For(support.Address) != "The team" || len(stored.Delegates) != 1 {
		t.Errorf("the owner has %+v, error %v", stored, err)
	}
}

func TestChoiceOfEditor(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "From: bob@example.net\nContent-Type: text/html\n\n<b>hello</b>\n")
	s.postDraft("/save", "id", submission.NewID(), "text", "Written as plain text")
	const forward = "/write?answer=forward&folder=INBOX&uid=1"
	s.shows("/write", " data-formatting")
	s.shows("/write?answer=reply&folder=INBOX&uid=1", " data-formatting")
	s.shows("/write?draft=1", "- data-formatting")
	s.keep("INBOX", "From: bob@example.net\n\n"+strings.Repeat("a\n", 45_000)) // too long as HTML
	s.shows("/write?answer=reply&folder=INBOX&uid=2", "- data-formatting")
	s.keep("INBOX", "From: bob@example.net\n\na\tb\n")
	s.shows("/write?answer=forward&folder=INBOX&uid=3", "a\tb", "- data-formatting")
	s.shows(forward, `-<div class="rich" hidden></div>`)

	s.do("/settings/mail", url.Values{"undo": {"0"}, "plain": {"1"}})
	s.shows("/write", "- data-formatting")
	s.shows(forward, "- data-formatting", `<div class="rich" hidden></div>`, `name="formatted" value=`)
}
