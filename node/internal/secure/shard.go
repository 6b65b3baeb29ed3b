package secure

// This file has the work on the settings that the account's shard stores. Reading them needs a replica,
// so the shard's leader does it.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/sievestore"
	"github.com/covey-mail/covey/storage"
)

const (
	maxDetail = 400 // bytes that describe one setting

	method = peers.Method[request, response](cluster.MethodSecure)
)

// A request has a node bring its directory up to date. If Account is set, the node then either lists
// the account's settings or turns off its filters and discards its unsent invitations.
// Otherwise it ends its revoked sessions.
type request struct {
	Account        covey.AccountID `json:"account,omitempty"`
	DisableFilters bool            `json:"disable_filters,omitempty"`
}

type response = []admin.AccountSetting

func (s *Service) callLeader(ctx context.Context, a directory.Account, req request) (response, error) {
	leader, err := s.cfg.Table.Leader(ctx, a.Shard)
	if err != nil {
		return nil, err
	}
	req.Account = a.ID
	return s.call(ctx, leader, req)
}

func (s *Service) call(ctx context.Context, node covey.NodeID, req request) (response, error) {
	if node == s.cfg.Self {
		return s.serve(ctx, req)
	}
	return method.Call(ctx, s.cfg.Peers, node, req)
}

func (s *Service) serve(ctx context.Context, req request) (response, error) {
	if err := s.dir.CatchUp(ctx); err != nil {
		return nil, err
	}
	if req.Account == 0 {
		if s.cfg.RecheckSessions != nil {
			s.cfg.RecheckSessions()
		}
		return nil, nil
	}
	a, err := s.dir.ByID(ctx, req.Account)
	if err != nil {
		return nil, err
	}
	mail := s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota)
	user := account.New(account.Config{Directory: s.dir, Logger: s.cfg.Logger}, a, mail)
	if req.DisableFilters {
		return nil, cmp.Or(user.DisableFilters(ctx), s.discardAnnouncements(ctx, a))
	}
	filters, err := mail.Records(ctx, storage.FilterRecord)
	if err != nil {
		return nil, err
	}
	preferences, err := mail.Records(ctx, storage.PreferencesRecord)
	if err != nil {
		return nil, err
	}
	preferences = slices.DeleteFunc(preferences, func(r storage.Record) bool { // not the user's changes
		return r.Key == fixedtext.QuotaWarningKey || r.Key == fixedtext.BrowserLanguageKey
	})
	list, err := describeRecords(filters)
	scripts, scriptsErr := describeScripts(ctx, user, changeTime(filters, sievestore.ActiveKey))
	identities, identitiesErr := describeIdentities(ctx, user, changeTime(preferences, ""))
	return slices.Concat(list, scripts, identities), cmp.Or(err, scriptsErr, identitiesErr)
}

// changeTime returns when a record whose key has the prefix was last written, or the zero time.
func changeTime(records []storage.Record, prefix string) (last time.Time) {
	for _, r := range records {
		if strings.HasPrefix(r.Key, prefix) && r.Time.After(last) {
			last = r.Time
		}
	}
	return last
}

func setting(kind admin.SettingKind, detail string, changed time.Time) admin.AccountSetting {
	if detail = strings.Join(strings.Fields(detail), " "); len(detail) > maxDetail {
		detail = textclean.Truncate(detail, maxDetail) + "…"
	}
	return admin.AccountSetting{Kind: kind, Detail: textclean.Line(detail, len(detail)), Changed: changed}
}

// describeRecords describes the filters and the vacation reply.
func describeRecords(records []storage.Record) (list []admin.AccountSetting, err error) {
	for _, r := range records {
		switch r.Key {
		case rules.FiltersKey:
			set, err := rules.Decode(r.Value)
			if err != nil {
				return nil, err
			}
			for _, rule := range set {
				s := setting(admin.SettingFilter, describeRule(rule), r.Time)
				s.Off = rule.Off
				list = append(list, s)
			}
		case rules.VacationKey:
			v, err := rules.DecodeVacation(r.Value)
			if err != nil {
				return nil, err
			}
			s := setting(admin.SettingVacation, strings.TrimPrefix(v.Subject+": "+v.Text, ": "), r.Time)
			s.Off = !v.On
			list = append(list, s)
		}
	}
	return list, nil
}

// describeRule puts the actions first, so that long conditions cannot push them out of the description.
func describeRule(r rules.Rule) string {
	var actions, conditions []string
	if !r.Forward.IsZero() {
		actions = append(actions, "forward to "+r.Forward.String())
	}
	if r.Delete {
		actions = append(actions, "delete")
	}
	if r.Read {
		actions = append(actions, "mark as read")
	}
	if r.Star {
		actions = append(actions, "star")
	}
	if r.Folder != "" && !r.Delete {
		actions = append(actions, "move to "+r.Folder)
	}
	parts := map[rules.Part]string{
		rules.From: "from", rules.To: "to", rules.List: "list", rules.Subject: "subject", rules.Header: "header",
		rules.Larger: "larger than", rules.Smaller: "smaller than", rules.Attachment: "attachment", rules.NoAttachment: "no attachment",
	}
	for _, c := range r.When {
		conditions = append(conditions, strings.TrimSuffix(fmt.Sprintf("%s %q", parts[c.Part], c.Text), ` ""`))
	}
	conjunction := " and "
	if r.Any {
		conjunction = " or "
	}
	return cmp.Or(strings.Join(actions, ", "), "do nothing") + " if " + strings.Join(conditions, conjunction)
}

// describeScripts lists the Sieve scripts, and quotes the start of the active one and of those that it
// includes.
func describeScripts(ctx context.Context, user *account.User, activated time.Time) (list []admin.AccountSetting, _ error) {
	running, err := user.RunningScripts(ctx)
	if err != nil {
		return nil, err
	}
	catalog, err := user.Scripts(ctx)
	for _, script := range catalog.Scripts {
		s := setting(admin.SettingScript, script.Name, time.Time{})
		if s.Off = !script.Active && !slices.Contains(running, script.Name); !s.Off {
			src, err := user.Script(ctx, script.Name)
			if damage.IsBadItem(err) {
				src = []byte("(corrupt)")
			} else if err != nil {
				return nil, err
			}
			s = setting(admin.SettingScript, script.Name+": "+string(src), activated)
		}
		list = append(list, s)
	}
	return list, err
}

// describeIdentities lists the sender's name and the signatures, which a thief can use to redirect replies
// or payments. They share one time with the user's other preferences.
func describeIdentities(ctx context.Context, user *account.User, changed time.Time) (list []admin.AccountSetting, _ error) {
	if name := user.Preferences().Name; name != "" {
		list = append(list, setting(admin.SettingIdentity, "name: "+name, changed))
	}
	signatures, err := user.Signatures(ctx)
	if signatures.Default != "" {
		list = append(list, setting(admin.SettingIdentity, "signature: "+signatures.Default, changed))
	}
	byText := func(a, b covey.Address) int { return strings.Compare(a.String(), b.String()) }
	for _, addr := range slices.SortedFunc(maps.Keys(signatures.Own), byText) {
		if text := signatures.Own[addr]; text != "" {
			list = append(list, setting(admin.SettingIdentity, "signature of "+addr.String()+": "+text, changed))
		}
	}
	for _, text := range slices.Sorted(maps.Values(signatures.Delegates)) {
		if text != "" {
			list = append(list, setting(admin.SettingIdentity, "signature of a delegate: "+text, changed))
		}
	}
	return list, err
}

// discardAnnouncements empties the account's outbox of meeting changes. The hold would not keep them from
// local recipients.
func (s *Service) discardAnnouncements(ctx context.Context, a directory.Account) error {
	store := collection.Open(mailbox.Objects{Account: s.cfg.Mailboxes.Account(a.ID, a.Shard, 0)})
	list, err := store.Announcements(ctx)
	for _, pending := range list {
		if err := store.Announced(ctx, pending); err != nil {
			return err
		}
		s.cfg.Logger.Warn("meeting message not sent", "account", uint64(a.ID), "err", "the account is being secured")
	}
	return err
}
