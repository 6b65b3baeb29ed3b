package webmail

import (
	"net/http"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/junk"
)

// A spamHandler serves the spam settings.
type spamHandler struct{ *request }

// A spamPage is the data for the spam settings page.
type spamPage struct {
	Filing                   bool // the account's spam is filed
	ClusterFiling            bool
	ExpiryDays               int
	Blocked, Allowed, Marked []string
	MailingLists             []junk.MailingList
	CanAllowLists            bool

	Problem, Entered string // why the form was not saved, and its input
}

// junkExpiryDays returns how long messages stay in Spam, or 0 if they do not expire.
func (v *request) junkExpiryDays() int {
	if v.s.cfg.Directory.JunkSettings().ExpirySince.IsZero() {
		return 0
	}
	return junk.ExpiryDays
}

func (v spamHandler) showSpam() error { return v.spamForm(http.StatusOK, spamPage{}) }

func (v spamHandler) spamForm(status int, page spamPage) error {
	s, err := junk.ReadSettings(v.r.Context(), v.mail)
	if err != nil {
		return err
	}
	page.Filing, page.Marked = s.Filing() != junk.FilingOff, s.Marked
	page.ClusterFiling, page.ExpiryDays = v.s.cfg.Directory.JunkSettings().Filing, v.junkExpiryDays()
	page.MailingLists = s.MailingLists
	page.CanAllowLists = feature.SpamExceptions.On(v.s.cfg.Directory.Level())
	for _, e := range s.User {
		if e.List == junk.Block {
			page.Blocked = append(page.Blocked, e.Sender)
		} else {
			page.Allowed = append(page.Allowed, e.Sender)
		}
	}
	return v.renderSettings(status, "settings-spam", page)
}

func (v spamHandler) changeSpam() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	if err := feature.SpamFilter.Require(v.s.cfg.Directory.Level()); err != nil {
		return err
	}
	ctx, form := v.r.Context(), v.r.PostForm
	var err error
	text := "Settings saved."
	switch sender, list := form.Get("sender"), junk.List(form.Get("do")); {
	case form.Has("remove"):
		err, text = junk.Forget(ctx, v.mail, form.Get("remove")), "Sender removed."
	case form.Get("do") == "allow-list", form.Get("do") == "remove-list":
		text, err = v.changeMailingList()
	case list == junk.Block:
		err, text = junk.SetList(ctx, v.mail, junk.User, list, sender), "Sender blocked."
	case list == junk.Allow:
		if err = junk.SetList(ctx, v.mail, junk.User, list, sender); err == nil {
			text = v.allowedText(sender)
		}
	case form.Get("do") != "filing":
		return covey.Errorf(covey.Invalid, "unknown action")
	case form.Get("filing") != "":
		err = junk.SetFiling(ctx, v.mail, junk.FilingOn)
	default:
		err = junk.SetFiling(ctx, v.mail, junk.FilingOff)
	}
	if kind := covey.KindOf(err); kind == covey.Invalid || kind == covey.Limit {
		return v.spamForm(http.StatusBadRequest, spamPage{
			Problem: strings.TrimSuffix(covey.BoundOf(err, "This change could not be saved"), ".") + ".", Entered: textclean.Line(form.Get("sender"), 320),
		})
	}
	if err != nil {
		return err
	}
	if next := form.Get("next"); next != "" { // from a button on a message
		if form.Has("sender") {
			text = "Blocked " + textclean.Line(form.Get("sender"), 320) + "."
		}
		v.flash(notice{Text: text + " You can undo this in Settings, under Spam."})
		v.redirect(webui.LocalPath(next))
		return nil
	}
	return v.saved(text)
}

// allowedText confirms that a sender was allowed, or says which block takes precedence.
func (v spamHandler) allowedText(sender string) string {
	if v.s.cfg.Junk != nil {
		switch entry, owner, _ := v.s.cfg.Junk.Blocked(v.r.Context(), v.mail, sender); owner { // the change is saved either way
		case junk.Operator:
			return "Saved, but this sender stays blocked because your administrator blocked " + entry + "."
		case junk.User:
			return "Saved, but this sender stays blocked because you blocked " + entry + "."
		}
	}
	return "Sender allowed."
}

// spamReason explains why a message is in Spam, or why it is suspect although it was not filed there.
// It returns "" for other messages.
func spamReason(d inbound.Decision, inSpam bool) string {
	switch {
	case inSpam && d.Spam:
		return "This message is in Spam because " + spamCause(d) + "."
	case inSpam:
		return "This message was put in Spam by you, one of your filters or a mail client."
	case d.Spam && !d.Junk && !d.Forged(): // a forgery has its own warning
		return "This message may be spam: " + spamCause(d) + "."
	}
	return ""
}

func spamCause(d inbound.Decision) string {
	detail := textclean.Line(d.Detail, 320)
	switch d.Reason {
	case inbound.ReasonDMARC:
		return "it failed the sender verification that its domain requires"
	case inbound.ReasonAmbiguousFrom:
		return "its sender could not be identified"
	case inbound.ReasonBlocked:
		return strings.TrimSpace("you blocked " + detail)
	case inbound.ReasonOperatorBlock:
		return strings.TrimSpace("your administrator blocked " + detail)
	case inbound.ReasonMarked:
		return "you reported an earlier message from this sender as spam"
	case inbound.ReasonDNSBL:
		return "it came from a server that is known to send spam"
	case inbound.ReasonSignals:
		return "it has several signs of spam, such as a forged sender or a misconfigured server"
	case inbound.ReasonFilter:
		return "it is similar to messages that were reported as spam"
	}
	return "a spam filter identified it as spam"
}
