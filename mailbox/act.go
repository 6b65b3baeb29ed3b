package mailbox

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// An Act is something that a user did which shows whether messages are spam. Deliveries, imports
// and the recovery of deleted mail are not Acts.
type Act struct {
	Kind    ActKind
	Account *Account
	Mailbox covey.MailboxID    // where the messages are now
	UIDs    []storage.UIDRange // at most MaxActMessages; must not be modified
}

// An ActKind classifies an Act.
type ActKind uint8

// The kinds of Act.
const (
	MarkedSpam    ActKind = iota + 1 // moved, copied or appended to Junk, or given $Junk
	MarkedNotSpam                    // moved or copied out of Junk, but not to Trash, or given $NotJunk
	Unmarked                         // $Junk was removed outside Junk and Trash; it may not have been set
	Kept                             // answered, flagged, or filed in an ordinary folder
)

// MaxActMessages limits the messages of one Act. Of a larger change, the newest are reported.
const MaxActMessages = 1000

// The keywords that mail clients set on spam and on good mail (RFC 9051 section 2.3.2).
const (
	KeywordJunk    = "$Junk"
	KeywordNotJunk = "$NotJunk"
)

// OnAct registers a function that is called after each successful Act, on the node that has the
// user's session. It runs before the user gets a response, so it may wait only briefly. OnAct
// must be called before the first session starts.
func (s *Service) OnAct(f func(Act)) { s.observers = append(s.observers, f) }

type automaticKey struct{}

// Automatic returns a context for changes that a rule makes on the user's behalf. They are not Acts.
func Automatic(ctx context.Context) context.Context {
	return context.WithValue(ctx, automaticKey{}, true)
}

func (a *Account) report(ctx context.Context, kind ActKind, box covey.MailboxID, uids []storage.UIDRange) {
	if kind == 0 || len(uids) == 0 || ctx.Value(automaticKey{}) != nil {
		return
	}
	if n := uidset.Count(uids); n > MaxActMessages {
		_, uids = storage.Take(uids, uint32(n-MaxActMessages))
	}
	act := Act{Kind: kind, Account: a, Mailbox: box, UIDs: slices.Clone(uids)}
	for _, f := range a.s.observers {
		f(act)
	}
}

// reportCopy reports a copy or move, and returns its arguments.
func (v *View) reportCopy(ctx context.Context, res *storage.Result, err error) (*storage.Result, error) {
	if err != nil || len(res.Placed) == 0 {
		return res, err
	}
	from := v.Mailbox()
	if kind := copyAct(&from, &res.Mailbox); kind != 0 {
		var uids []storage.UIDRange
		for _, p := range res.Placed[max(0, len(res.Placed)-MaxActMessages):] {
			uids = append(uids, storage.UIDRange{First: p.UID, Last: p.UID})
		}
		v.a.report(ctx, kind, res.Placed[0].Mailbox, uidset.Normalize(uids))
	}
	return res, nil
}

// reportFlags reports a change of flags, and returns its arguments.
func (v *View) reportFlags(ctx context.Context, f *Flags, res *storage.Result, err error) (*storage.Result, error) {
	if err == nil && (len(f.Flags.Keywords) > 0 || f.Flags.System&(covey.Answered|covey.Flagged) != 0) {
		box := v.Mailbox()
		v.a.report(ctx, flagAct(&box, f.Op, f.Flags), v.key.id, res.UIDs)
	}
	return res, err
}

func (a *Account) reportAppend(ctx context.Context, res *storage.Result, flags covey.Flags) {
	p := res.Placed[0]
	a.report(ctx, StoredAct(&res.Mailbox, flags), p.Mailbox, []storage.UIDRange{{First: p.UID, Last: p.UID}})
}

// StoredAct returns what it shows if a user has put a message with these flags in a folder, or 0 if
// it shows nothing.
func StoredAct(box *storage.Mailbox, flags covey.Flags) ActKind {
	kind := flagAct(box, storage.AddFlags, flags)
	switch {
	case LikelyUse(box) == storage.Junk:
		return MarkedSpam
	case kind == 0 && holdsGoodMail(box) && box.Name != storage.Inbox:
		return Kept
	}
	return kind
}

func copyAct(from, to *storage.Mailbox) ActKind {
	fromJunk := LikelyUse(from) == storage.Junk
	switch {
	case holdsOwnMail(from):
	case LikelyUse(to) == storage.Junk:
		if !fromJunk {
			return MarkedSpam
		}
	case !holdsGoodMail(to):
	case fromJunk:
		return MarkedNotSpam
	default:
		return Kept
	}
	return 0
}

func flagAct(box *storage.Mailbox, op storage.FlagOp, f covey.Flags) ActKind {
	junk, notJunk := f.Has(KeywordJunk), f.Has(KeywordNotJunk)
	switch {
	case holdsOwnMail(box), junk && notJunk && op != storage.RemoveFlags:
	case op == storage.RemoveFlags:
		if junk && holdsGoodMail(box) {
			return Unmarked
		}
	case junk:
		return MarkedSpam
	case notJunk:
		return MarkedNotSpam
	case f.System&(covey.Answered|covey.Flagged) != 0 && holdsGoodMail(box):
		return Kept
	}
	return 0
}

func holdsOwnMail(box *storage.Mailbox) bool {
	use := LikelyUse(box)
	return use == storage.Sent || use == storage.Drafts
}

func holdsGoodMail(box *storage.Mailbox) bool {
	// The copy of a colleague's mailbox has its own Junk and Trash, such as "ann@example.org/Junk".
	last := storage.Mailbox{Name: box.Name[strings.LastIndexByte(box.Name, '/')+1:]}
	return !holdsOwnMail(box) && !IsTrashOrJunk(box) && !IsTrashOrJunk(&last)
}
