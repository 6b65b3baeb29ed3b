package webmail

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/calendar"
	"github.com/covey-mail/covey/webmail/display"
)

// A rsvpHandler answers calendar invitations.
type rsvpHandler struct{ *request }

func (v *request) invitations() rsvpHandler { return rsvpHandler{v} }

// A rsvpChoice is what guests can say to an invitation. What the user has said is a keyword of the message that
// brought it, where other programs see it, too.
type rsvpChoice struct {
	Name, Label string // of the button

	phrase  string // what the guest will do
	status  string // RFC 5545 section 3.2.12
	subject string // what the letter's subject begins with
	keyword string
}

var rsvpChoices = []rsvpChoice{
	{"yes", "Yes", "will come", "ACCEPTED", "Accepted: ", "$Accepted"},
	{"maybe", "Maybe", "may come", "TENTATIVE", "Tentative: ", "$Tentative"},
	{"no", "No", "will not come", "DECLINED", "Declined: ", "$Declined"},
}

// A rsvpPrompt asks the user on the card of an event.
type rsvpPrompt struct {
	Message string       // that has the invitation; see sourceText
	Said    string       // what was answered; empty: nothing yet
	Answers []rsvpChoice // that are offered; none: nobody can be told
}

// rsvpPrompt returns what to ask of the message's invitation.
func (b *bodyRenderer) rsvpPrompt(in *invitee) *rsvpPrompt {
	q := &rsvpPrompt{Message: sourceText(&storage.Mailbox{ID: b.Mailbox, Name: b.out.Folder}, b.UID)}
	if in.organizer.IsZero() {
		return q
	}
	for _, a := range rsvpChoices {
		if b.msg.Flags.Has(a.keyword) {
			q.Said = a.Label
		} else {
			q.Answers = append(q.Answers, a)
		}
	}
	return q
}

// An invitee is the user as the guest of an event.
type invitee struct {
	file      *calendar.File
	event     *calendar.Event // the first one in file with this guest
	guest     string          // as file has the address
	from      covey.Address   // the same
	organizer covey.Address   // the organizer; zero: it does not say by which address mail comes there
}

// findInvitee returns the event of a file that the user is invited to; nil if there is none. Who organizes it
// is not, nor who has the mail from somebody else.
func (v rsvpHandler) findInvitee(file *calendar.File) (*invitee, error) {
	self, asked := v.account.Address.Key(), 0
	owns := func(a covey.Address) (bool, error) {
		if a.Key() == self {
			return true, nil
		}
		if asked++; asked > maxOwnerLookups {
			return false, nil
		}
		return v.s.cfg.Directory.Owns(v.r.Context(), v.account.ID, a)
	}
	for i := range file.Events {
		e := &file.Events[i]
		if !e.Answerable() {
			continue
		}
		by, err := covey.ParseSender(e.Organizer.Address) // those of shared calendars are longer than RFC 5321 has them
		if err != nil || len(by.String()) > addrlist.MaxAddress {
			by = covey.Address{}
		} else if own, err := owns(by); own || err != nil {
			return nil, err
		}
		in := &invitee{file: file, event: e, organizer: by}
		for _, g := range e.Guests {
			a, err := covey.ParseAddress(g.Address)
			if err != nil || !in.from.IsZero() && a.Key() != self { // an alias may be that of many
				continue
			}
			if own, err := owns(a); err != nil {
				return nil, err
			} else if own {
				in.guest, in.from = g.Address, a
			}
		}
		if !in.from.IsZero() {
			return in, nil
		}
	}
	return nil, nil
}

// findInvitation returns the event of a message that the user can answer for; nil if there is none.
func (v rsvpHandler) findInvitation(o *openMessage) (*invitee, error) {
	for _, f := range display.Choose(o.sum, display.Want{}).Invitations {
		r, err := f.Open(o.src)
		if err != nil {
			return nil, err
		}
		file, err := calendar.Parse(r, f.Part.Param("charset"))
		if err != nil {
			return nil, err
		}
		if in, err := v.findInvitee(file); in != nil || err != nil {
			return in, err
		}
	}
	return nil, nil
}

// rsvp answers an invitation.
func (v rsvpHandler) rsvp() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	which := slices.IndexFunc(rsvpChoices, func(a rsvpChoice) bool { return a.Name == form.Get("do") })
	box, uid, folder, ok := parseSource(form.Get("invitation"))
	if which < 0 || !ok {
		return covey.Errorf(covey.Invalid, "unknown answer, or to nothing")
	}
	release, err := v.drafts().lockDraft(&composeForm{draft: draft{ID: "answer"}}) // one after the other: the last one counts
	if err != nil {
		return err
	}
	defer release()
	o, err := v.open(folder, uid)
	if err != nil {
		return err
	}
	defer o.view.Close()
	if o.view.Mailbox().ID != box {
		return covey.Errorf(covey.Conflict, "another folder has that name now")
	}
	in, err := v.findInvitation(o)
	if err == nil && (in == nil || in.organizer.IsZero()) {
		err = covey.Errorf(covey.Invalid, "%w", covey.Boundf("there is no invitation to you that can be answered"))
	}
	if err != nil {
		return err
	}
	v.flash(notice{Text: v.sendRSVP(o, in, &rsvpChoices[which])})
	v.redirect(localPath(form.Get("next")))
	return nil
}

// sendRSVP mails an answer to the organizer, and returns what to tell.
func (v rsvpHandler) sendRSVP(o *openMessage, in *invitee, a *rsvpChoice) string {
	if !o.msg.Flags.Has(a.keyword) { // else the browser has asked twice
		f := v.rsvpMessage(o, in, a)
		if _, err := v.sender().submit(f); err != nil {
			return v.rsvpFailure(err)
		}
		v.markInvitation(o, a)
	}
	return "Your answer was sent."
}

// rsvpMessage returns the letter that has an answer. It is the same one until the invitation has another
// mark: who asks again because no page came sends it once.
func (v rsvpHandler) rsvpMessage(o *openMessage, in *invitee, a *rsvpChoice) *composeForm {
	id := sha256.Sum256(fmt.Appendf(nil, "%d %d %d %d %s %s", v.account.ID, o.view.Mailbox().ID, o.msg.UID, o.msg.ModSeq, a.status, in.event.UID))
	invitation := cleanIDs(o.sum.Header.MessageID)
	f := &composeForm{draft: draft{
		ID: hex.EncodeToString(id[:16]), From: v.composer().identity(in.from), To: addrlist.Format(textclean.Line(in.event.Organizer.Name, addrlist.MaxName), in.organizer.String()),
		Subject: a.subject + cmp.Or(textclean.Line(in.event.Summary, maxSubject), "your invitation"), Text: "I " + a.phrase + ".",
		InReplyTo: invitation, References: invitation,
	}}
	f.sanitize()
	f.reply = func(at time.Time) string {
		return in.file.Reply(calendar.Reply{UID: in.event.UID, Guest: in.guest, Answer: a.status, At: at})
	}
	return f
}

// rsvpFailure returns what to tell of an answer that was not sent.
func (v rsvpHandler) rsvpFailure(err error) string {
	var left *unsentError
	if !errors.As(err, &left) {
		return "Your answer was not sent. " + v.drafts().saveErrorText(err)
	}
	if !covey.KindOf(left.err).Temporary() { // else the next try goes on with the draft
		v.deleteDraft(left.draft)
	}
	return "Your answer was not sent: " + v.sender().sendErrorText(left.err)
}

// deleteDraft removes a draft that nobody wrote.
func (v rsvpHandler) deleteDraft(uid covey.UID) {
	_, view, err := v.openSpecialFolder(storage.Drafts)
	if err == nil {
		defer view.Close()
		_, err = view.Remove(v.r.Context(), []storage.UIDRange{{First: uid, Last: uid}})
	}
	if err != nil {
		v.s.log.Debug("draft of an answer stays", "err", err)
	}
}

// markInvitation notes what was answered, in the place of what was before. If that fails, only the mark is
// missing.
func (v rsvpHandler) markInvitation(o *openMessage, a *rsvpChoice) {
	ctx, cancel := context.WithTimeout(v.s.baseCtx, sendTimeout) // it was sent, whether the browser waits or not
	defer cancel()
	change := mailbox.Flags{UIDs: []storage.UIDRange{{First: o.msg.UID, Last: o.msg.UID}}, Op: storage.RemoveFlags}
	for _, other := range rsvpChoices {
		if o.msg.Flags.Has(other.keyword) {
			change.Flags = change.Flags.With(covey.NewFlags(0, other.keyword))
		}
	}
	var err error
	if change.Flags.Keywords != nil {
		_, err = o.view.Store(ctx, change)
	}
	if err == nil {
		change.Op, change.Flags = storage.AddFlags, covey.NewFlags(covey.Answered, a.keyword)
		_, err = o.view.Store(ctx, change)
	}
	if err != nil {
		v.s.log.Debug("answered invitation is not marked", "err", err)
	}
}
