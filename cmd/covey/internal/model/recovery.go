package model

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A backup is a run in the repository, with the people as it has them.
type backup struct {
	run    string
	people map[*person]backedUp
}

type backedUp struct {
	id       covey.AccountID
	settings settings
	mail     mailbox
	objects  objects
}

// twice runs a recovery, updates the model, and checks that repeating the recovery changes nothing in
// the person's account.
func (w *world) twice(p *person, recover, update func()) {
	contents := func() string {
		if !p.readable() {
			if len(w.stranded) > 0 || w.farewells { // mail may arrive at any time
				return ""
			}
			return fmt.Sprint(call(w, ops.UserShow, admin.Name{Name: p.address}).Messages, " messages")
		}
		return fmt.Sprint(slices.DeleteFunc(w.checkMailbox(p), func(s stored) bool { return p.mail[s.item].open }))
	}
	recover()
	update()
	w.syncDirectory()
	w.settle()
	before := contents()
	recover()
	if after := contents(); after != before {
		w.failf(repeatable, "repeating the step changed the mail of %s from\n%s to\n%s", p.name, before, after)
	}
}

// undelete is "undelete PERSON". It also brings back a removed account whose address is free.
func (w *world) undelete(args []string) bool {
	p := w.person(args[0])
	if p == nil || p.state == purged || p.state == removed && !w.free(p.address) {
		return false
	}
	w.twice(p, func() { w.runUndelete(p, "") }, func() {
		if p.state == removed {
			w.activate(p, p.address)
		}
		p.objects.undelete()
		for _, b := range p.mail {
			b.recover(b.kept, b.total)
		}
	})
	return true
}

func (w *world) runUndelete(p *person, into string) {
	if r := call(w, ops.Undelete, admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: p.idName()}, Into: into}); r.Failed > 0 {
		w.t.Fatalf("undelete %s: %s", p.name, r.Error)
	}
}

// undeleteInto is "undelete-into PERSON RECEIVER".
func (w *world) undeleteInto(args []string) bool {
	from, to := w.person(args[0]), w.activePerson(args[1])
	if from == nil || to == nil || from == to || from.state == purged {
		return false
	}
	w.twice(to, func() { w.runUndelete(from, to.address) }, func() {
		for it, b := range from.mail {
			least := b.kept
			if from.state == active { // only its deleted mail
				if least = max(b.kept-b.max, 0); b.open {
					least = 0
				}
				if !b.deleted {
					continue
				}
			}
			to.mail.at(it).copyFrom(from.name, least, b.total)
			to.mail[it].open = to.mail[it].open || b.open
		}
	})
	return true
}

// purgeDeleted is "purge-deleted PERSON".
func (w *world) purgeDeleted(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil || !p.hasDeleted {
		return false
	}
	call(w, ops.DeletedPurge, admin.DeletedRequest{Name: p.address})
	p.forgetDeleted()
	return true
}

func (p *person) forgetDeleted() {
	for _, b := range p.mail {
		b.kept, b.deleted = b.min, false
	}
	p.hasDeleted = false
	p.objects.forgetDeleted()
	p.expireTokens()
}

// repository returns the flags that select the backup repository.
func (w *world) repository(flag string) []string {
	return []string{flag, filepath.Join(w.dir, "backups"), "--key-file", filepath.Join(w.dir, "key")}
}

func (w *world) runBackup() (run string) {
	var result struct{ ID string }
	w.must(json.Unmarshal([]byte(w.covey(append([]string{"backup", "run", "--json"}, w.repository("--to")...)...)), &result))
	return result.ID
}

func (w *world) runRestore(run string, flags ...string) {
	w.covey(slices.Concat([]string{"restore", "--at", run}, w.repository("--from"), flags)...)
}

// backUp is "backup NAME".
func (w *world) backUp(args []string) bool {
	b := backup{run: w.runBackup(), people: make(map[*person]backedUp)}
	for _, p := range w.people {
		if p.state != purged {
			b.people[p] = backedUp{p.id, p.settings, p.mail.snapshot(), p.objects.snapshot()}
		}
	}
	w.backups[args[0]] = b
	return true
}

// restoreAccount is "restore BACKUP PERSON ADDRESS". The address is for an account that has lost its own.
func (w *world) restoreAccount(args []string) bool {
	b, p, addr := w.backups[args[0]], w.person(args[1]), args[2]
	was, ok := b.people[p]
	if !ok {
		return false
	}
	flags := []string{"--account", idName(was.id)}
	switch {
	case p.state == active, p.state == removed && w.free(p.address):
		addr = p.address
	case w.freeForAccount(addr):
		flags = append(flags, "--into", addr)
	default:
		return false
	}
	w.twice(p, func() { w.runRestore(b.run, flags...) }, func() {
		if p.state == purged {
			u := call(w, ops.UserShow, admin.Name{Name: addr})
			p.id, p.shard, p.settings = u.ID, u.Shard, was.settings
		}
		w.activate(p, addr)
		p.objects.restore(was.objects)
		for it, then := range was.mail {
			now := p.mail.at(it)
			now.recover(then.min, then.max)
			now.open = now.open || then.open
		}
	})
	return true
}

// restoreInto is "restore-into BACKUP PERSON RECEIVER".
func (w *world) restoreInto(args []string) bool {
	b, from, to := w.backups[args[0]], w.person(args[1]), w.activePerson(args[2])
	was, ok := b.people[from]
	if !ok || to == nil || from == to {
		return false
	}
	w.twice(to, func() { w.runRestore(b.run, "--account", idName(was.id), "--into", to.address) }, func() {
		for it, then := range was.mail {
			now := to.mail.at(it)
			now.copyFrom(from.name, then.min, then.max)
			now.open = now.open || then.open
		}
	})
	return true
}

// restoreCluster is "restore-cluster". It replaces a single node with one from a new backup.
func (w *world) restoreCluster([]string) bool {
	if len(w.cluster.Nodes()) > 1 || slices.ContainsFunc(w.people, func(p *person) bool { return len(p.held) > 0 }) {
		return false
	}
	run, n := w.runBackup(), w.front()
	n.Stop()
	n.Wipe()
	_, err := w.Command(w.t.Context(), slices.Concat([]string{"restore", "--at", run, "--data", n.Config.Node.Data}, w.repository("--from"))...)
	w.must(err)
	n.Start()
	w.cluster.Settle()
	w.covey("queue", "release", "--all")
	for _, p := range w.people {
		p.invitation.valid = false
		if p.forgetDeleted(); p.state != purged { // backups have neither deleted mail nor the outcome of moves
			p.shard = w.find(p).Shard
		}
	}
	return true
}

func (w *world) find(p *person) admin.Account {
	found := call(w, ops.FindAccount, admin.Name{Name: p.idName()})
	if found.Current != nil {
		return *found.Current
	}
	return found.Removed[0]
}

// importMail is "import PERSON MESSAGE plain|no-id once|twice". The first import of a message writes
// its Maildir, and later ones ignore the last two arguments.
func (w *world) importMail(args []string) bool {
	p, name := w.activePerson(args[0]), args[1]
	if p == nil {
		return false
	}
	dir := filepath.Join(w.dir, "maildir-"+name)
	if m := w.newMessage(name, nil); m != nil {
		w.imports[name] = copies(args[3])
		w.writeMaildir(dir, m.text("somebody@old.test", args[2]), w.imports[name])
	}
	n := w.imports[name]
	if n == 0 {
		return false
	}
	w.twice(p, func() { w.covey("import", "maildir", p.address, dir) }, func() {
		b, least := p.mail.at(item{kind: original, message: name}), n
		if b.total > 0 { // what the person has deleted since an earlier import stays deleted
			least = 0
		}
		b.copyFrom(dir, least, n)
	})
	return true
}

func (w *world) writeMaildir(dir, text string, n int) {
	for _, sub := range []string{"cur", "new", "tmp"} {
		w.must(os.MkdirAll(filepath.Join(dir, sub), 0o700))
	}
	received := time.Date(2026, 1, 5, 10, 0, 0, 0, time.UTC)
	for i := range n {
		file := filepath.Join(dir, "cur", fmt.Sprintf("%d.M%d.old:2,S", received.Unix(), i))
		w.must(os.WriteFile(file, []byte(strings.ReplaceAll(text, "\r\n", "\n")), 0o600))
		w.must(os.Chtimes(file, received, received))
	}
}
