package webmail

import (
	"cmp"
	"net/http"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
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
	text := v.lang.T("Settings saved.")
	switch sender, list := form.Get("sender"), junk.List(form.Get("do")); {
	case form.Has("remove"):
		err, text = junk.Forget(ctx, v.mail, form.Get("remove")), v.lang.T("Sender removed.")
	case form.Get("do") == "allow-list", form.Get("do") == "remove-list":
		text, err = v.changeMailingList()
	case list == junk.Block:
		err, text = junk.SetList(ctx, v.mail, junk.User, list, sender), v.lang.T("Sender blocked.")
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
			Problem: v.lang.Error(err, "This change could not be saved."), Entered: textclean.Line(form.Get("sender"), 320),
		})
	}
	if err != nil {
		return err
	}
	if next := form.Get("next"); next != "" { // from a button on a message
		switch sender := textclean.Line(form.Get("sender"), 320); {
		case form.Has("is-list"):
			text = v.lang.T("Blocked the mailing list {list}.", sender)
		case form.Has("sender"):
			text = v.lang.T("Blocked {sender}.", sender)
		}
		v.flash(notice{Text: text + " " + v.lang.T("You can undo this in Settings, under Spam.")})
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
			return v.lang.T("Saved, but this sender stays blocked because your administrator blocked {sender}.", entry)
		case junk.User:
			return v.lang.T("Saved, but this sender stays blocked because you blocked {sender}.", entry)
		}
	}
	return v.lang.T("Sender allowed.")
}

// spamReason explains why a message is in Spam, or why it is suspect although it was not filed there.
// It returns "" for other messages.
func spamReason(lang *i18n.Language, d inbound.Decision, inSpam bool) string {
	filed, suspect := spamTexts(d)
	sender := cmp.Or(textclean.Line(d.Detail, 320), lang.T("who was blocked::this sender"))
	switch {
	case inSpam && d.Spam:
		return lang.T(filed, sender)
	case inSpam:
		return lang.T("This message was put in Spam by you, one of your filters or a mail client.")
	case d.Spam && !d.Junk && !d.Forged(): // a forgery has its own warning
		return lang.T(suspect, sender)
	}
	return ""
}

// spamTexts returns the explanations for a message that is in Spam, and for one that is not.
func spamTexts(d inbound.Decision) (filed, suspect i18n.Text) {
	switch d.Reason {
	case inbound.ReasonRule:
		return i18n.Text("This message is in Spam because it matches a rule that your administrator set."),
			i18n.Text("This message may be spam: it matches a rule that your administrator set.")
	case inbound.ReasonDMARC:
		return i18n.Text("This message is in Spam because it failed the sender verification that its domain requires."),
			i18n.Text("This message may be spam: it failed the sender verification that its domain requires.")
	case inbound.ReasonAmbiguousFrom:
		return i18n.Text("This message is in Spam because its sender could not be identified."),
			i18n.Text("This message may be spam: its sender could not be identified.")
	case inbound.ReasonBlocked:
		return i18n.Text("This message is in Spam because you blocked {sender}."),
			i18n.Text("This message may be spam: you blocked {sender}.")
	case inbound.ReasonOperatorBlock:
		return i18n.Text("This message is in Spam because your administrator blocked {sender}."),
			i18n.Text("This message may be spam: your administrator blocked {sender}.")
	case inbound.ReasonMarked:
		return i18n.Text("This message is in Spam because you reported an earlier message from this sender as spam."),
			i18n.Text("This message may be spam: you reported an earlier message from this sender as spam.")
	case inbound.ReasonDNSBL:
		return i18n.Text("This message is in Spam because it came from a server that is known to send spam."),
			i18n.Text("This message may be spam: it came from a server that is known to send spam.")
	case inbound.ReasonSignals:
		return i18n.Text("This message is in Spam because it has several signs of spam, such as a forged sender or a misconfigured server."),
			i18n.Text("This message may be spam: it has several signs of spam, such as a forged sender or a misconfigured server.")
	case inbound.ReasonFilter:
		return i18n.Text("This message is in Spam because it is similar to messages that were reported as spam."),
			i18n.Text("This message may be spam: it is similar to messages that were reported as spam.")
	}
	return i18n.Text("This message is in Spam because a spam filter identified it as spam."),
		i18n.Text("This message may be spam: a spam filter identified it as spam.")
}
