package leavers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/objectfile"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// This file shows what someone who leaves has, and the progress of the copy of their mail.

// leavingTimeout limits the wait for the account's shard, without which the rest is still shown.
const leavingTimeout = 5 * time.Second

// Leaving shows what an account has that someone may need to take over.
func (s *Service) Leaving(ctx context.Context, name string) (l admin.Leaving, err error) {
	review, err := s.cfg.Secure.Review(ctx, name)
	if err != nil {
		return l, err
	}
	l.Account, err = s.cfg.Users.Details(ctx, review.Address)
	if err != nil {
		return l, err
	}
	a, err := s.cfg.Directory.ByID(ctx, l.Account.ID)
	if err != nil {
		return l, err
	}
	l.Settings, err = s.memberships(ctx, a)
	if err != nil {
		return l, err
	}
	l.Settings = append(l.Settings, stateOf(l.Account)...)
	l.Copy, err = s.MailCopy(ctx, naming.AccountID(a.ID))
	if err != nil && !errors.Is(err, covey.NotFound) {
		return l, err
	}
	// The review describes the role and the access to other mailboxes less precisely.
	l.Settings = append(l.Settings, slices.DeleteFunc(review.Settings, func(s admin.AccountSetting) bool {
		return s.Kind == admin.SettingAccess
	})...)

	ctx, cancel := context.WithTimeout(ctx, leavingTimeout)
	defer cancel()
	scheduled, scheduledErr := s.scheduledMail(ctx, a)
	l.Settings = append(l.Settings, scheduled...)
	collections, collectionsErr := s.collections(ctx, a)
	l.Settings = append(l.Settings, collections...)
	l.Problem = review.Problem
	l.Reply, err = s.leavingReply(ctx, a)
	meetings, meetingsErr := s.meetings(ctx, a)
	l.Settings = append(l.Settings, meetings...)
	if cmp.Or(scheduledErr, collectionsErr, meetingsErr, err) != nil {
		l.Problem = cmp.Or(l.Problem, "the account's mailbox is unavailable")
	}
	return l, nil
}

// The kinds of setting that stateOf returns.
const (
	settingService   admin.SettingKind = "service"
	settingMigration admin.SettingKind = "migration"
)

// stateOf lists what depends on an account, and what keeps its arrangements from taking effect.
func stateOf(u admin.User) (list []admin.AccountSetting) {
	add := func(kind admin.SettingKind, detail string) {
		list = append(list, admin.AccountSetting{Kind: kind, Detail: detail})
	}
	for _, use := range u.Serves {
		add(settingService, use)
	}
	switch {
	case u.OnOldServer:
		add(settingMigration, "still on the old server: disabling, forwarding and the reply have no effect until the account has moved")
	case u.Migrating:
		add(settingMigration, "new mail is deferred until the import is finished")
	}
	return list
}

// memberships lists an account's role, its lists, and the mailboxes and calendars that are shared with it.
func (s *Service) memberships(ctx context.Context, a directory.Account) ([]admin.AccountSetting, error) {
	list := []admin.AccountSetting{}
	add := func(kind admin.SettingKind, detail string) {
		list = append(list, admin.AccountSetting{Kind: kind, Detail: detail})
	}
	if g := s.cfg.Directory.Role(a.ID); g.Role != directory.NoRole {
		add(admin.SettingRole, strings.TrimSuffix(string(naming.Role(g.Role))+" of "+strings.Join(g.Domains, ", "), " of "))
	}
	aliases, aliasesErr := s.cfg.Aliases.AliasesTo(ctx, a.Address.String())
	for _, alias := range aliases {
		isOther := func(t string) bool { return !slices.Contains(alias.Matching, t) && !slices.Contains(alias.Missing, t) }
		if len(alias.Matching) > 0 && !slices.ContainsFunc(alias.Targets, isOther) {
			alias.Address += " (reaches nobody else)"
		}
		add(admin.SettingList, alias.Address)
	}
	everyone, everyoneErr := s.cfg.Directory.AutomaticLists(a)
	for _, addr := range everyone {
		add(admin.SettingList, naming.Alias(addr)+" (everyone in the domain, except for disabled accounts)")
	}
	postsTo, sendersErr := s.cfg.Directory.AliasesWithSender(a)
	for _, addr := range postsTo {
		add(admin.SettingList, naming.Alias(addr)+" (named sender)")
	}
	shares, err := s.cfg.Users.Shares(ctx, a.Address.String())
	for _, share := range shares {
		if share.Delegate == a.Address.String() {
			rights := map[bool]string{false: "full access", true: "read-only access"}[share.ReadOnly]
			add(admin.SettingAccess, rights+" to the mailbox of "+share.Address+map[bool]string{true: ", and can send as it"}[share.SendAs])
		}
	}
	list = append(list, s.cfg.Secure.CalendarAccess(ctx, a.ID)...)
	return list, cmp.Or(aliasesErr, everyoneErr, sendersErr, err)
}

// scheduledMail lists the account's messages whose time has not come, or that are held.
func (s *Service) scheduledMail(ctx context.Context, a directory.Account) (list []admin.AccountSetting, _ error) {
	const maxListed = 100
	more := 0
	err := transfer.NewClient(s.cfg.Transfer).Outgoing(ctx, a.Shard, func(m *storage.OutgoingMessage) error {
		m.Recipients = slices.DeleteFunc(m.Recipients, storage.OutgoingRecipient.IsJournal)
		switch {
		case m.Account != a.ID || m.NotBefore.IsZero() || len(m.Recipients) == 0 || (&storage.Letter{OutgoingMessage: *m}).Begun():
		case len(list) == maxListed:
			more++
		default:
			to := m.Recipients[0].Address
			if n := len(m.Recipients) - 1; n > 0 {
				to += fmt.Sprintf(" and %d more", n)
			}
			list = append(list, admin.AccountSetting{
				Kind:    admin.SettingScheduled,
				Detail:  "to " + to + ", due " + m.NotBefore.UTC().Format("2006-01-02 15:04 MST"),
				Off:     m.Recipients[0].Held,
				Changed: m.Time,
			})
		}
		return nil
	})
	if more > 0 {
		list = append(list, admin.AccountSetting{Kind: admin.SettingScheduled, Detail: fmt.Sprintf("and %d more", more)})
	}
	return list, err
}

// collections lists the account's calendars and address books that are not empty.
func (s *Service) collections(ctx context.Context, a directory.Account) (list []admin.AccountSetting, _ error) {
	const maxTitle = 200
	objects := objectfile.OpenAccount(transfer.NewClient(s.cfg.Transfer), transfer.Account{ID: a.ID, Shard: a.Shard})
	unconverted, recordsErr := objects.Unconverted(ctx)
	calendars, calendarsErr := objects.Store.List(ctx, collection.Calendar)
	books, booksErr := objects.Store.List(ctx, collection.AddressBook)
	err := cmp.Or(recordsErr, calendarsErr, booksErr)
	for _, c := range slices.Concat(calendars, books) {
		items := c.Len()
		if c.Kind == collection.AddressBook && c.Name == collection.DefaultName {
			items += len(unconverted)
		}
		if items == 0 {
			continue
		}
		p, err := c.Properties(ctx)
		if err != nil {
			return list, err
		}
		kind := admin.SettingCalendar
		if c.Kind == collection.AddressBook {
			kind = admin.SettingAddressBook
		}
		title := textclean.Truncate(cmp.Or(p.Title, c.Name), maxTitle)
		list = append(list, admin.AccountSetting{Kind: kind, Detail: fmt.Sprintf("%q with %s", title, textclean.Plural(items, "item"))})
	}
	return list, err
}

func (s *Service) leavingReply(ctx context.Context, a directory.Account) (text string, _ error) {
	if !s.cfg.Directory.LeavingReplyApplies(a.ID) {
		return "", nil
	}
	err := transfer.NewClient(s.cfg.Transfer).Records(ctx, transfer.Account{ID: a.ID, Shard: a.Shard}, func(r storage.Record) error {
		if r.Kind != storage.FilterRecord || r.Key != rules.LeavingKey {
			return nil
		}
		v, err := rules.DecodeVacation(r.Value)
		text = v.Text
		return err
	})
	return text, err
}

// copyStates is indexed by directory.CopyState.
var copyStates = []admin.CopyState{
	admin.CopyWaiting, admin.CopyComparing, admin.CopyCopying, admin.CopyVerified, admin.CopyRemoved, admin.CopyFailed,
}

// MailCopy describes the copy of an account's mail. With id:N, it also works after the account is gone.
func (s *Service) MailCopy(ctx context.Context, name string) (admin.MailCopy, error) {
	digits, byID := strings.CutPrefix(name, "id:")
	id, err := strconv.ParseUint(digits, 10, 63)
	if !byID || err != nil || id == 0 {
		a, retained, err := s.cfg.Undelete.Lookup(ctx, name)
		if err != nil {
			return admin.MailCopy{}, err
		}
		id = uint64(a.ID)
		if id == 0 {
			id = uint64(retained[0].ID)
		}
	}
	_ = s.cfg.CatchUp(ctx) // without a quorum, show what this node has
	c, err := s.cfg.Directory.MailCopyOf(covey.AccountID(id))
	if err != nil {
		return admin.MailCopy{}, err
	}
	to, err := s.cfg.Directory.ByID(ctx, c.To)
	desc := admin.MailCopy{
		Account:  c.From,
		Address:  c.Folder,
		To:       to.Address.String(),
		Folder:   c.Folder,
		Remove:   c.Remove,
		State:    copyStates[c.State],
		Problem:  c.Problem,
		Messages: c.Messages,
		Bytes:    c.Bytes,
		Done:     min(max(c.Done, 0), c.Messages),
		Updated:  c.Updated,

		WithCalendars: c.Collections,
	}
	if from, err := s.cfg.Directory.ByID(ctx, c.From); err == nil {
		desc.Address = from.Address.String()
		if c.State == directory.CopyRemoved { // it has been recovered
			desc.State = admin.CopyVerified
			desc.Remove = false
		}
	}
	return desc, err
}

// AddStatus reports the copies that have failed, because nobody may be watching them.
func (s *Service) AddStatus(ctx context.Context, status *admin.Status) {
	copies, _ := s.cfg.Directory.MailCopies() // the shard list reports a failed directory
	for _, c := range copies {
		if c.State != directory.CopyFailed {
			continue
		}
		f := admin.Finding{Check: "accounts", Status: admin.FindingProblem, Code: admin.CodeCopyFailed}
		if from, err := s.cfg.Directory.ByID(ctx, c.From); err == nil {
			f.Message = "the mail of " + from.Address.String() + " could not be copied to a colleague"
			f.Fix = "see `covey user leave " + from.Address.String() + "`"
		} else if from, err := s.cfg.Directory.RetainedByID(c.From); err == nil {
			f.Message = "the removed account " + from.Address.String() + " is kept because its mail could not be copied to a colleague"
			f.Fix = "recover the account and repeat the copy, or delete its mail with `covey user remove --purge " + naming.AccountID(c.From) + "`"
		} else {
			continue
		}
		status.Warnings = append(status.Warnings, f)
		status.Problems = append(status.Problems, f.Line())
		return
	}
}
