package model

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func idName(id covey.AccountID) string { return fmt.Sprintf("id:%d", id) }

// cheapHash returns an imported hash, which is cheap to verify.
func cheapHash(password string) string {
	const salt = "saltsalt"
	sum := sha256.Sum256([]byte(password + salt))
	return "{SSHA256}" + base64.StdEncoding.EncodeToString(append(sum[:], salt...))
}

// addAccount is "add PERSON ADDRESS".
func (w *world) addAccount(args []string) bool {
	if w.person(args[0]) != nil || !w.freeForAccount(args[1]) {
		return false
	}
	u := call(w, ops.UserAdd, admin.UserRequest{Address: args[1], Hash: new(cheapHash(args[0]))})
	p := &person{name: args[0], id: u.ID, shard: u.Shard, mail: make(mailbox), objects: make(objects), followers: make(map[string]follower)}
	w.people = append(w.people, p)
	w.activate(p, args[1])
	return true
}

// renameAccount is "rename PERSON ADDRESS".
func (w *world) renameAccount(args []string) bool {
	p, to := w.activePerson(args[0]), args[1]
	if p == nil {
		return false
	}
	own := w.aliases[to]
	if local, _ := splitAddress(to); local == "" || !w.free(to) && (own == nil || own.onlyPerson() != p) {
		return false
	}
	var acceptable []covey.Kind
	if own != nil && own.targets[0].written != p.address { // only the plain address is documented to work
		acceptable = append(acceptable, covey.Exists)
	}
	if _, ok := try(w, ops.UserRename, admin.RenameRequest{Address: p.address, To: to}, acceptable...); !ok {
		return false
	}
	if own != nil {
		w.dropAlias(own)
	}
	w.aliases[p.address] = &alias{address: p.address, targets: []reference{{written: to, person: p}}}
	w.activate(p, to)
	p.invitation.valid = false
	return true
}

// disableAccount is "disable PERSON".
func (w *world) disableAccount(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil || p.disabled {
		return false
	}
	call(w, ops.UserSet, admin.UserRequest{Address: p.address, Disabled: new(true)})
	p.disabled, p.invitation.valid = true, false
	w.checkSessionsEnd(p)
	return true
}

// enableAccount is "enable PERSON".
func (w *world) enableAccount(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil || !p.disabled {
		return false
	}
	// Mail that was sent too early can no longer be told from other mail afterwards.
	if w.checkRemote(); len(p.held) > 0 {
		w.checkMailboxes()
	}
	call(w, ops.UserSet, admin.UserRequest{Address: p.address, Disabled: new(false)})
	p.disabled, p.farewell = false, false
	for _, m := range p.withheld {
		w.allowReply(p, m)
	}
	held := p.held
	p.withheld, p.held = nil, nil
	for _, s := range held {
		w.release(s)
	}
	return true
}

// removeAccount is "remove PERSON keep-aliases|with-aliases".
func (w *world) removeAccount(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil {
		return false
	}
	if args[1] == "with-aliases" {
		w.covey("user", "remove", p.address, "--with-aliases")
		for _, a := range w.aliases {
			if w.dropReferences(a, p) && len(a.targets) == 0 {
				w.dropAlias(a)
			}
		}
		w.syncAliases()
	} else {
		call(w, ops.UserRemove, admin.Name{Name: p.address})
	}
	w.deactivate(p, removed)
	return true
}

// purgeAccount is "purge PERSON".
func (w *world) purgeAccount(args []string) bool {
	p := w.person(args[0])
	if p == nil || p.state == purged {
		return false
	}
	w.checkMailbox(p)
	call(w, ops.UserPurge, admin.Name{Name: p.idName()})
	for it, b := range p.mail {
		if m := w.messages[it.message]; m != nil && (b.open || b.max > 0 && !b.seen) {
			m.purged = true
		}
		b.min, b.max, b.kept = 0, 0, 0
	}
	for _, a := range w.aliases {
		for i, r := range a.targets { // an edit may drop it; otherwise a restore brings it back
			a.targets[i].optional = r.optional || r.names(p)
		}
	}
	w.syncAliases()
	w.deactivate(p, purged)
	clear(p.objects)
	p.expireTokens()
	p.waiting = nil
	return true
}

// deactivate ends what a person loses with their account, and does not get back with it.
func (w *world) deactivate(p *person, state accountState) {
	p.state, p.role, p.invitation.valid = state, "", false
	maps.DeleteFunc(w.shares, func(pair [2]*person, _ bool) bool { return pair[0] == p || pair[1] == p })
	for _, s := range slices.Concat(w.scheduled, p.held) {
		if s.message.sender == p { // it returns to Drafts
			p.mail.at(item{kind: original, message: s.message.name}).open = true
		}
	}
	w.checkStillScheduled()
	p.held = nil
	w.scheduled = slices.DeleteFunc(w.scheduled, func(s scheduled) bool { return s.message.sender == p })
	w.checkSessionsEnd(p)
}

// reviveAccount is "revive PERSON ADDRESS". It brings back the account, but not its deleted mail.
func (w *world) reviveAccount(args []string) bool {
	p := w.person(args[0])
	if p == nil || p.state != removed || !w.freeForAccount(args[1]) {
		return false
	}
	call(w, ops.UserRevive, admin.ReviveRequest{ID: p.id, Address: args[1]})
	w.activate(p, args[1])
	return true
}
