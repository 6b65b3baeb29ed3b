package model

import (
	"slices"
	"strings"
)

// A restriction is a full mailbox or a hold. The model follows one at a time.
type restriction struct {
	full, onHold *person
	warnings     int      // that the full mailbox must have
	parked       []func() // each routes a copy that waits for the restriction to end
}

func (r *restriction) restricted() bool { return r.full != nil || r.onHold != nil }

// endsRestriction reports whether "unfill" or "release" is implied before an operation, because the model
// cannot tell what the operation does to the parked copies.
func endsRestriction(w *world, name string) bool {
	switch name {
	case "unfill", "release", "discard", "receive", "receive-many", "send", "send-as", "announce", "remote", "redirect", "vacation",
		"rename", "share", "unshare", "role", "login", "open-shared", "file", "compact", "sync", "check":
		return false
	case "move", "restart": // other nodes take a moment to learn again that a mailbox is full
		return w.full != nil && len(w.cluster.Nodes()) > 1
	}
	return w.restricted()
}

// lift ends the restriction in the model.
func (r *restriction) lift() {
	parked := r.parked
	*r = restriction{}
	for _, route := range parked {
		route()
	}
}

// park continues the flow when the restriction ends.
func (f *flow) park(resume func(*flow)) {
	f.w.parked = append(f.w.parked, func() {
		later := f.w.flow(f.m)
		resume(later)
		f.m.laterPlaces = append(f.m.laterPlaces, later.places...)
	})
}

// notices counts Covey's own messages of one kind in a person's Inbox.
func notices(w *world, p *person, kind itemKind) int {
	return len(slices.DeleteFunc(w.read(p), func(s stored) bool { return s.kind != kind || strings.Trim(s.folder, `"`) != "INBOX" }))
}

// awaitNotices waits until a person has at least n notices of one kind.
func awaitNotices(w *world, p *person, kind itemKind, n int) {
	if poll(func() bool { return notices(w, p, kind) >= n }) != nil {
		w.failf(limitsApply, "%s got no %s", p.name, kind)
	}
}
