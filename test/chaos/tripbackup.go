package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/google/go-cmp/cmp"
)

// A backup is a run and what a restore of it must contain.
type backup struct {
	id       string
	contents []string
}

func (t *trip) repository() string { return filepath.Join(t.c.dir, "backups") }
func (t *trip) keyFile() string    { return filepath.Join(t.c.dir, "backup.key") }

// scheduleBackups sets the destination that both versions write to, verify and prune.
func (t *trip) scheduleBackups() error {
	_, err := t.operate("backup", "set", "--to", t.repository(), "--key-file", t.keyFile())
	return err
}

// backUp makes a run under load, and on top of it one whose contents are known.
func (t *trip) backUp() error {
	for _, args := range [][]string{{"backup", "run"}, {"restore", "--account", t.newestAccount()}, {"backup", "prune"}, {"backup", "verify"}} {
		if _, err := t.operate(args...); err != nil {
			return err
		}
	}
	t.c.load.pause()
	defer t.c.load.resume()
	if err := t.await("the queues to drain", t.c.drained); err != nil {
		return err
	}
	out, err := t.operate("backup", "run", "--json")
	if err != nil {
		return err
	}
	var run struct{ ID string }
	if err := jsonIn(out).Decode(&run); err != nil || run.ID == "" {
		return fmt.Errorf("covey backup run printed no ID: %s", out)
	}
	t.backup.id = run.ID
	t.backup.contents, err = t.readRestorable(t.c.main())
	return err
}

// restore has the old version restore the latest backup on another machine.
func (t *trip) restore() error {
	h, err := t.c.newMember(nil)
	if err != nil {
		return err
	}
	h.bin = t.oldBin
	h.args = nil
	if _, err := h.operate("restore", "--from", t.repository(), "--key-file", t.keyFile(), "--at", t.backup.id); err != nil {
		return err
	}
	if err := h.start(); err != nil {
		return err
	}
	err = t.checkRestored(h)
	h.kill()
	return errors.Join(err, h.umount())
}

func (t *trip) checkRestored(h *host) error {
	got, err := t.readRestorable(h)
	if err != nil {
		return err
	}
	if diff := cmp.Diff(t.backup.contents, got); diff != "" {
		return fmt.Errorf("the restored node differs (-want +got):\n%s", diff)
	}
	return t.await("the restored settings", func() error { return t.checkSettings(h) })
}

// readRestorable returns the witness account's events and the users' mail, without what a restore changes.
func (t *trip) readRestorable(h *host) (contents []string, err error) {
	err = t.await("the mail and events on "+h.name, func() error {
		if _, contents, err = t.readEvents(h); err != nil {
			return err
		}
		for _, user := range t.c.load.users {
			mail, err := listMail(h, user)
			if err != nil {
				return err
			}
			contents = slices.Concat(contents, []string{user}, mail)
		}
		return nil
	})
	return contents, err
}

func listMail(h *host, user string) (mail []string, err error) {
	c, err := imapLogin(h, user)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, mailbox := range mailboxes {
		lines, err := listMessages(c, mailbox)
		if err != nil {
			return nil, err
		}
		mail = append(mail, lines...)
	}
	return mail, nil
}
