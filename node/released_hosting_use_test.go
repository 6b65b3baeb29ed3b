package node

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/smtp"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

// use checks that the stored settings take effect. It changes the node.
func (h *hostingTest) use() {
	for _, r := range call(h.t, h.n, ops.RouteList, admin.Empty{}) {
		if r.Kind == "application" { // the sample has fixed ports
			r.Via = h.via
			call(h.t, h.n, ops.RouteAdd, admin.RouteRequest{Route: r, Replace: true})
		}
	}
	h.checkLogins()
	h.checkAcceptance()
	h.checkPlan()
	h.checkQueue()
	h.checkPushKey()
	h.checkMeetings()
}

func (h *hostingTest) logsIn(name, password string) bool {
	plain := base64.StdEncoding.EncodeToString([]byte("\x00" + name + "\x00" + password))
	_, err := dial(h.t, h.n, "imap").IMAP("AUTHENTICATE PLAIN " + plain)
	return err == nil
}

func (h *hostingTest) checkLogins() {
	for _, c := range []struct {
		what, name, password string
		want                 bool
	}{
		{"yescrypt and a wrong password", "xia" + vendorDomain, "other", false},
		{"yescrypt", "xia" + vendorDomain, "secret", true},
		{"a bare name", "vic", "secret", true},
		{"a combining accent", "zoe\u0308" + vendorDomain, "secret", true},
		{"IMAP denied", "noreply" + vendorDomain, "secret", false},
		{"a suspended domain", "dee@unpaid.example", "secret", false},
	} {
		h.expect("login with "+c.what, c.want, h.logsIn(c.name, c.password))
	}
	dial(h.t, h.n, "pop3").say("USER noreply"+vendorDomain, "+OK", "PASS secret", "-ERR")
}

// send submits a message as an account, or delivers it from a remote server if account is empty.
func (h *hostingTest) send(account, to, header string) error {
	service, helo, from := "submission", "laptop.test", account
	if account == "" {
		service, helo, from = "smtp", "mx.sender.test", "s0@sender.test"
	}
	if !strings.HasPrefix(header, "From:") {
		header = "From: " + from + "\r\n" + header
	}
	_, address := addr(h.t, h.n, service)
	c, err := smtp.Dial(address)
	if err != nil {
		h.t.Fatal(err)
	}
	defer c.Close()
	if err := c.Hello(helo); err != nil {
		h.t.Fatal(err)
	}
	if account != "" {
		if err := c.Auth(smtp.PlainAuth("", account, "secret", "127.0.0.1")); err != nil {
			return err
		}
	}
	if err := c.Mail(from); err != nil {
		return err
	}
	if err := c.Rcpt(to); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "%s\r\nTo: %s\r\n\r\nA short note.\r\n", header, to)
	return w.Close()
}

func (h *hostingTest) checkAcceptance() {
	for _, c := range []struct {
		what, account, to, header string
		accepted                  bool
	}{
		{"for a send-only account", "", "noreply" + vendorDomain, "Subject: rejected", false},
		{"from a send-only account", "noreply" + vendorDomain, "one@faraway.test", "Subject: a notice", true},
		{"with any sender", "robot" + vendorDomain, "two@faraway.test", "From: author@sender.test\r\nSubject: a post", true},
		{"from a pending domain", "cal@waiting.example", "three@faraway.test", "Subject: rejected", false},
		{"for a pending domain", vicAddr, "cal@waiting.example", "Subject: follows the MX", true},
		{"for an application", "", "list@tracker.example", "Subject: for the list", true},
		{"against an incoming rule", "", vicAddr, `Content-Type: text/plain; name="run.js"`, false},
		{"against an outgoing rule", vicAddr, "a@rival.test", "Subject: rejected", false},
		{"for an included script", "", "yan" + vendorDomain, "Subject: your bill", true},
		{"for the postmaster", "", "postmaster", "Subject: for the operator", true},
	} {
		if err := h.send(c.account, c.to, c.header); c.accepted != (err == nil) {
			h.t.Errorf("mail %s: got error %v, want accepted = %v", c.what, err, c.accepted)
		}
	}
	h.awaitMessage("yan"+vendorDomain, "Bills", "your bill")
	h.awaitMessage("ops"+vendorDomain, "INBOX", "for the operator")
}

func (h *hostingTest) awaitMessage(address, folder, subject string) {
	c := openOfficeIMAP(h.t, h.n, address)
	waitFor(h.t, fmt.Sprintf("%s has %q in %s", address, subject, folder), func() bool {
		if !slices.Contains(c.folders("LIST"), folder) {
			return false
		}
		c.run("EXAMINE " + folder)
		return strings.HasPrefix(c.run(fmt.Sprintf("SEARCH SUBJECT %q", subject))[0].Text, "SEARCH ")
	})
}

// asCustomer sends an API request as the admin of work.example.
func (h *hostingTest) asCustomer(method, path, body string) *consoleUser {
	api := newConsoleUser(h.t, h.n)
	api.header.Set("Authorization", "Bearer "+customerToken)
	return api.send(method, "/api/v1"+path, "application/json", strings.NewReader(body))
}

func (h *hostingTest) checkPlan() {
	h.asCustomer(http.MethodGet, "/domains/work.example", "").expect(200)
	h.asCustomer(http.MethodPost, "/accounts", `{"address": "more@work.example", "password": "a long test password"}`).expect(422)
	h.asCustomer(http.MethodPatch, "/domains/work.example", `{"max_accounts": 9}`).expect(403)
}

// checkQueue lifts the suspension and the holds, and checks what leaves.
func (h *hostingTest) checkQueue() {
	t, n := h.t, h.n
	setSuspended(t, n, "unpaid.example", "off")
	h.expect("dee's mail", h.want.SuspendedMail, openOfficeIMAP(t, n, "dee@unpaid.example").messages("INBOX"))
	h.expect("login of a disabled account", false, h.logsIn("eve@unpaid.example", "secret"))
	call(t, n, ops.QueueHold, admin.HoldRequest{}) // a restore holds all mail
	leaving(t, n, admin.OutgoingRequest{Change: admin.ReleaseOutgoing, OnlyRestored: true})
	for _, to := range []string{"friend@faraway.test", "tickets@tools.example"} {
		leaving(t, n, admin.OutgoingRequest{To: to, Change: admin.ReleaseOutgoing})
	}
	for _, c := range []struct{ to, subject, signer string }{
		{"client@faraway.test", "Waits for the payment", "unpaid.example"},
		{"friend@faraway.test", "A signed forward", "vendor.example"},
		{"tickets@tools.example", "For the application", "vendor.example"},
		{"list@tracker.example", "for the list", ""},
		{"cal@waiting.example", "follows the MX", "vendor.example"},
		{"one@faraway.test", "a notice", "vendor.example"},
		{"two@faraway.test", "a post", "vendor.example"},
	} {
		isIt := func(m mxstub.Mail) bool { return strings.Contains(string(m.Data), "Subject: "+c.subject) }
		waitFor(t, "the message to "+c.to+" is delivered", func() bool { return h.remote.Copies(c.to, "Subject: "+c.subject) == 1 })
		mails := h.remote.Mails()
		text := string(mails[slices.IndexFunc(mails, isIt)].Data)
		h.expect("signer of the message to "+c.to, c.signer, firstGroup(`(?ms)^DKIM-Signature:.*?\bd=([\w.]+)`, text))
		h.expect("the message to "+c.to+" shows the client", false, strings.Contains(text, "laptop.test"))
	}
}

// checkPushKey waits, because a restored cluster offers no key until its mail has been released.
func (h *hostingTest) checkPushKey() {
	pia := browse(h.t, h.n, "http")
	pia.logIn("pia"+vendorDomain, "secret")
	waitFor(h.t, "webmail offers the released push key", func() bool {
		return strings.Contains(pia.get("/settings/push").text, h.want.PushKey)
	})
}

func (h *hostingTest) checkPushSubscription() {
	pia := browse(h.t, h.n, "http")
	r, err := http.NewRequestWithContext(h.t.Context(), http.MethodGet, pia.base+"/settings/push", http.NoBody)
	if err != nil {
		h.t.Fatal(err)
	}
	r.Header.Set("Cookie", "covey_session="+pushSession)
	pia.do(r, nil).expect(h.t, `"subscribed":true`)
}

// checkMeetings uses the state that no client can read: who had an alias when it was invited, and the
// location of a meeting that its room has declined.
func (h *hostingTest) checkMeetings() {
	calendars := make(map[string]officeDAV)
	for _, user := range []string{"vic", "wes", "yan"} {
		calendars[user] = openDAV(h.t, h.n, user+vendorDomain)
	}
	for name, want := range h.want.Meetings {
		user, uid, _ := strings.Cut(name, " ")
		h.expect("meeting "+name, want, officeSum(pythonString(calendars[user].event(uid))))
	}
	calendars["vic"].edit("review", "SUMMARY:second review", "SUMMARY:third review")
	calendars["wes"].await("review", "SUMMARY:third review")
	calendars["yan"].edit("clash", "20460601", "20460602")
	calendars["wes"].await("clash", "LOCATION:yard"+vendorDomain)
}

// checkRemovals checks that undelete leaves a removal alone, and that undoing it restores each copy to
// where it was, which for one is the deleted mail.
func (h *hostingTest) checkRemovals() {
	t, n := h.t, h.n
	undelete := func() { undeleteAll(t, n, vicAddr) }
	undo := func() { call(t, n, ops.MailUndo, admin.MailUndoRequest{ID: operatorRemoval}) }
	undoAsCustomer := func() { h.asCustomer(http.MethodPost, "/mail/undo", `{"id": "`+customerRemoval+`"}`).expect(200) }
	unchanged := cmpopts.IgnoreMapEntries(func(_, sum string) bool { return strings.HasPrefix(sum, "0 ") })
	for _, step := range []struct {
		name, address string
		do            func()
	}{
		{"by undelete", vicAddr, undelete},
		{"by the operator", vicAddr, undo},
		{"by undelete after that", vicAddr, undelete},
		{"by the domain admin", "ann@work.example", undoAsCustomer},
	} {
		h.expect("mail recovered "+step.name, h.want.Recovered[step.name], recoveredBy(t, n, step.address, step.do), unchanged)
	}
	h.expect("messages of wes", "71", openOfficeIMAP(t, n, "wes"+vendorDomain).status("INBOX", "MESSAGES")["MESSAGES"])
}
