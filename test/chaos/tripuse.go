package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/davclient"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// witness is an account that the load leaves alone. The ledger only knows that MODSEQs never fall,
// whereas everything in this account must stay exactly as it is. Like all users, it has its name as
// its password.
const witness = "witness"

// use makes the running version write what the load does not.
func (t *trip) use() error {
	return inOrder(t.addDomain, t.changeSettings, t.changeWitness, t.compactAndCheck, t.backUp)()
}

// operate repeats a command on the first running node until it succeeds, because leaders may be moving.
func (t *trip) operate(args ...string) (out string, err error) {
	h := t.c.hosts[slices.IndexFunc(t.c.hosts, (*host).running)]
	err = t.await("a command to succeed", func() error {
		out, err = h.operate(args...)
		return err
	})
	return out, err
}

// create is like operate for a command that fails if an earlier attempt has taken effect.
func (t *trip) create(stdin string, args ...string) error {
	return t.await("a command to succeed", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), recoverTimeout)
		defer cancel()
		out, err := t.c.main().covey(ctx, stdin, args...)
		if strings.Contains(out, "already") {
			return nil
		}
		return err
	})
}

func (t *trip) createWitness() error { return t.create(witness+"\n", "user", "add", address(witness)) }

func tripDomain(n int) string { return fmt.Sprintf("d%d.example.org", n) }

// newestAccount returns the account in the newest domain.
func (t *trip) newestAccount() string { return "user@" + tripDomain(t.domains) }

const tripPassword = "only-one-factor"

// addDomain creates a domain with an account that can log in on every node.
func (t *trip) addDomain() error {
	t.domains++
	if err := t.create("", "domain", "add", tripDomain(t.domains)); err != nil {
		return err
	}
	if err := t.create(tripPassword+"\n", "user", "add", t.newestAccount()); err != nil {
		return err
	}
	for _, h := range t.c.hosts {
		if err := t.await("a login on "+h.name, func() error { return t.loginWithPassword(h) }); err != nil {
			return err
		}
	}
	return nil
}

func (t *trip) loginWithPassword(h *host) error {
	c, err := connect(h, imapsPort)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.IMAP("LOGIN " + t.newestAccount() + " " + tripPassword)
	return err
}

// quota returns a default quota that differs for each call of changeSettings.
func (t *trip) quota() int64 { return int64(t.domains) << 30 }

// changeSettings changes settings of the newest domain and of the cluster.
func (t *trip) changeSettings() error {
	if _, err := t.operate("domain", "set", tripDomain(t.domains), "--require-two-factor", "on", "--language", "de"); err != nil {
		return err
	}
	_, err := t.operate("cluster", "set", "--quota", fmt.Sprint(t.quota()))
	return err
}

// checkSettings checks that a host has all settings so far.
func (t *trip) checkSettings(h *host) error {
	settings, err := call(h, ops.ClusterSet, admin.Settings{})
	if err != nil {
		return err
	}
	if *settings.Quota != t.quota() {
		return fmt.Errorf("the default quota is %d, want %d", *settings.Quota, t.quota())
	}
	domains, err := call(h, ops.DomainList, admin.Empty{})
	if err != nil {
		return err
	}
	for n := 1; n <= t.domains; n++ {
		kept := func(d admin.Domain) bool { return d.Name == tripDomain(n) && d.RequireTwoFactor && d.Language == "de" }
		if !slices.ContainsFunc(domains, kept) {
			return fmt.Errorf("%s lacks its settings: %+v", tripDomain(n), domains)
		}
	}
	return nil
}

// checkTwoFactor checks that a host enforces the newest domain's setting. It takes seconds, because
// nodes delay a rejection.
func (t *trip) checkTwoFactor(h *host) error {
	return t.await(h.name+" to reject a password", func() error {
		err := t.loginWithPassword(h)
		if err == nil {
			t.c.ledger.report(falseReply, "%s ignores required two-factor authentication", h.name)
		} else if strings.Contains(err.Error(), "AUTHENTICATIONFAILED") {
			return nil
		}
		return err
	})
}

func (t *trip) compactAndCheck() error {
	t.c.compact()
	for _, h := range t.c.hosts {
		if _, err := h.operate("check"); err != nil {
			return err
		}
	}
	return nil
}

// changeWitness adds an event and two messages, of which it expunges one and flags the other.
func (t *trip) changeWitness() error {
	h := t.c.main()
	return t.await("changes to the witness account", func() error {
		token, text := t.c.ledger.compose(t.c.r)
		dav, calendar, err := t.calendar(h)
		if err != nil {
			return err
		}
		if _, err := dav.Put(context.Background(), calendar+token+".ics", davclient.Event(token, token), ""); err != nil {
			return err
		}
		c, err := imapLogin(h, witness)
		if err != nil {
			return err
		}
		defer c.Close()
		for _, flags := range []string{` (\Deleted)`, ""} {
			if _, err := c.Append(inbox+flags, text); err != nil {
				return err
			}
		}
		for _, command := range []string{"SELECT " + inbox, `STORE * +FLAGS (\Flagged)`, "EXPUNGE"} {
			if _, err := c.IMAP(command); err != nil {
				return err
			}
		}
		t.witness, err = t.readWitness(h)
		return err
	})
}

// calendar returns a client for the witness account, and the path of its calendar.
func (t *trip) calendar(h *host) (davclient.Client, string, error) {
	dav := t.c.fleet.client(h, witness)
	homes, err := dav.Discover(context.Background())
	return dav, homes.Calendars + "default/", err
}

// readEvents returns the ETags and the texts of the witness account's events.
func (t *trip) readEvents(h *host) (etags, texts []string, err error) {
	dav, calendar, err := t.calendar(h)
	if err != nil {
		return nil, nil, err
	}
	list, err := dav.List(context.Background(), calendar)
	for _, name := range slices.Sorted(maps.Keys(list)) {
		event, err := dav.Get(context.Background(), calendar+name)
		if err != nil {
			return nil, nil, err
		}
		etags = append(etags, list[name])
		texts = append(texts, event.Body)
	}
	return etags, texts, err
}

// readWitness returns everything that a client of the witness account would cache.
func (t *trip) readWitness(h *host) ([]string, error) {
	etags, events, err := t.readEvents(h)
	if err != nil {
		return nil, err
	}
	c, err := imapLogin(h, witness)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	mail, err := listMessages(c, inbox)
	if err != nil {
		return nil, err
	}
	state := slices.Concat(etags, events, mail)
	for _, command := range []string{"STATUS " + inbox + " (UIDVALIDITY UIDNEXT HIGHESTMODSEQ MAILBOXID)", "UID FETCH 1:* (MODSEQ EMAILID INTERNALDATE)"} {
		responses, err := c.IMAP(command)
		if err != nil {
			return nil, err
		}
		for _, r := range responses {
			if !strings.HasPrefix(r.Text, "OK") { // versions may word these differently
				state = append(state, r.Text)
			}
		}
	}
	return state, nil
}

// listMessages opens a mailbox, and returns the UID, flags and checksum of each message.
func listMessages(c *mailclient.Conn, mailbox string) (lines []string, err error) {
	v, err := c.View("EXAMINE", mailbox, mailclient.Texts)
	for _, m := range v.List {
		flags := strings.Fields(strings.ReplaceAll(m.Flags, `\Recent`, ""))
		lines = append(lines, fmt.Sprintf("%s UID %d %s %v %x", mailbox, m.UID, tokenOf(m.Text), flags, checksum(m.Text)))
	}
	return lines, err
}

// checkKept checks the settings and the witness account on every node.
func (t *trip) checkKept() error {
	for _, h := range t.c.hosts {
		var got []string
		err := t.await("the settings and the witness account on "+h.name, func() (err error) {
			got, err = t.readWitness(h)
			return errors.Join(err, t.checkSettings(h))
		})
		if err != nil {
			return err
		}
		if diff := cmp.Diff(t.witness, got); diff != "" {
			return fmt.Errorf("the witness account changed on %s (-want +got):\n%s", h.name, diff)
		}
	}
	return nil
}
