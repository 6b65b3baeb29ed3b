package spamadmin

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
)

// JunkExceptions returns an account's exempt mailing lists, or the exempt forwarders if name is empty.
func (s *Service) JunkExceptions(ctx context.Context, name string) ([]admin.JunkException, error) {
	list := []admin.JunkException{}
	if name == "" {
		for _, domain := range s.cfg.Junk.Forwarders() {
			list = append(list, admin.JunkException{Domain: domain})
		}
		return list, nil
	}
	a, err := s.junkAccount(ctx, name)
	if err != nil {
		return nil, err
	}
	settings, err := s.cfg.Junk.Settings(ctx, a)
	for _, l := range settings.MailingLists {
		list = append(list, admin.JunkException{Name: name, Domain: l.Domain, ListID: l.ID})
	}
	return list, err
}

// Exempt adds an exception for a forwarder, or for a mailing list of an account.
func (s *Service) Exempt(ctx context.Context, r admin.JunkException) error {
	if r.Name == "" && r.ListID == "" {
		return s.cfg.Junk.AddForwarder(ctx, r.Domain)
	}
	a, list, err := s.mailingList(ctx, r)
	if err != nil {
		return err
	}
	return list.Add(ctx, a)
}

// Unexempt removes an exception that Exempt has added.
func (s *Service) Unexempt(ctx context.Context, r admin.JunkException) error {
	if r.Name == "" && r.ListID == "" {
		return s.cfg.Junk.RemoveForwarder(ctx, r.Domain)
	}
	a, list, err := s.mailingList(ctx, r)
	if err != nil {
		return err
	}
	settings, err := s.cfg.Junk.Settings(ctx, a)
	if err != nil {
		return err
	}
	if !slices.Contains(settings.MailingLists, list) {
		return covey.Errorf(covey.NotFound, "%s has no exception for the list %s at %s", r.Name, list.ID, list.Domain)
	}
	return list.Remove(ctx, a)
}

func (s *Service) mailingList(ctx context.Context, r admin.JunkException) (a *mailbox.Account, list junk.MailingList, err error) {
	if r.Name == "" || r.ListID == "" {
		return nil, list, covey.Errorf(covey.Invalid,
			"an exception for a mailing list needs both an account and a list ID, and one for a whole domain has neither")
	}
	list, err = junk.ParseMailingList(r.Domain, r.ListID)
	if err != nil {
		return nil, list, err
	}
	if err := s.cfg.Junk.CheckExceptions(); err != nil {
		return nil, list, err
	}
	a, err = s.junkAccount(ctx, r.Name)
	return a, list, err
}
