package mta

import (
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/logon"
)

func TestSuspendedAndPendingDomainsCannotSend(t *testing.T) {
	for state, reason := range map[string]string{
		option.Suspended: "The account's domain is suspended",
		option.Pending:   "The sender's domain is not activated yet",
	} {
		r := newRig(t, withLogon(t, logon.Config{Delay: -1}))
		c := dialAuth(t, r)
		c.greeted()
		set := func(text string) {
			if err := (directory.Options{Directory: r.directory}).ChangeDomain(t.Context(), "example.org", map[string]string{state: text}); err != nil {
				t.Fatal(err)
			}
		}
		login := "\tPLAIN" + postfix + "\tresp=" + plain("alice@example.org", "secret")

		set(option.On)
		c.run("AUTH\t1"+login, "FAIL\t1\tuser=alice@example.org\treason="+reason)
		for address, want := range map[string]string{"alice@example.org": "not found", "sales@example.org": "not found", "ann@second.example": "ann@second.example"} {
			if got := r.ask("senders", address); got != want {
				t.Errorf("%s: senders of %s: got %s, want %s", state, address, got, want)
			}
		}

		set("")
		c.run("AUTH\t2"+login, "OK\t2\tuser=alice@example.org")
		if got := r.ask("senders", "alice@example.org"); got != "alice@example.org" {
			t.Errorf("no longer %s: got the senders %s", state, got)
		}
	}
}
