package spamadmin

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Service) junkAccount(ctx context.Context, name string) (*mailbox.Account, error) {
	if err := s.cfg.Junk.CheckLevel(); err != nil {
		return nil, err
	}
	a, _, err := s.cfg.Undelete.Lookup(ctx, name)
	if err == nil && a.ID == 0 {
		err = covey.Errorf(covey.NotFound, "account %s was removed", name)
	}
	return s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota), err
}

// JunkEntries returns the lists of an account, or the cluster-wide lists if name is empty.
func (s *Service) JunkEntries(ctx context.Context, name string) ([]admin.JunkEntry, error) {
	var settings junk.Settings
	if name == "" {
		settings.Operator = s.cfg.Junk.ClusterEntries()
	} else {
		a, err := s.junkAccount(ctx, name)
		if err != nil {
			return nil, err
		}
		settings, err = s.cfg.Junk.Settings(ctx, a)
		if err != nil {
			return nil, err
		}
	}
	list := []admin.JunkEntry{}
	for _, e := range settings.Operator {
		list = append(list, admin.JunkEntry{Sender: e.Sender, List: string(e.List), Owner: "operator"})
	}
	for _, e := range settings.User {
		list = append(list, admin.JunkEntry{Sender: e.Sender, List: string(e.List), Owner: "user"})
	}
	for _, sender := range settings.Marked {
		list = append(list, admin.JunkEntry{Sender: sender, List: "marked", Owner: "user"})
	}
	return list, nil
}

// SetJunkList changes the operator's lists for an account or for the cluster.
func (s *Service) SetJunkList(ctx context.Context, r admin.JunkListRequest) error {
	list := junk.List(r.List)
	if list == junk.Unlisted {
		if err := s.checkListed(ctx, r); err != nil {
			return err
		}
	}
	if r.Name == "" {
		return s.cfg.Junk.SetClusterList(ctx, list, r.Senders...)
	}
	a, err := s.junkAccount(ctx, r.Name)
	if err != nil {
		return err
	}
	return junk.SetList(ctx, a, junk.Operator, list, r.Senders...)
}

// checkListed keeps an operator from believing that a sender was removed while the entry that
// matters is on another list.
func (s *Service) checkListed(ctx context.Context, r admin.JunkListRequest) error {
	entries, err := s.JunkEntries(ctx, r.Name)
	if err != nil {
		return err
	}
	for _, text := range r.Senders {
		sender, err := junk.ParseEntry(text)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(entries, func(e admin.JunkEntry) bool { return e.Sender == sender })
		switch {
		case i < 0:
			return covey.Errorf(covey.NotFound, "%s is not listed; see `covey junk list`, with --user for an account's lists", sender)
		case entries[i].Owner != "operator":
			return covey.Errorf(covey.Denied,
				"%s is on the user's own list; the user can remove it in webmail, under Settings > Spam", sender)
		}
	}
	return nil
}

// JunkFiling changes an account's filing setting if r has one, and returns the result.
func (s *Service) JunkFiling(ctx context.Context, r admin.JunkFilingRequest) (admin.JunkFilingStatus, error) {
	a, err := s.junkAccount(ctx, r.Name)
	if err == nil && r.Filing != "" {
		err = junk.SetFiling(ctx, a, junk.Filing(r.Filing))
	}
	if err != nil {
		return admin.JunkFilingStatus{}, err
	}
	settings, err := s.cfg.Junk.Settings(ctx, a)
	cluster := s.cfg.Directory.JunkSettings().Filing
	return admin.JunkFilingStatus{
		Filed:    cluster && settings.Files(),
		Filing:   string(settings.Filing()),
		Cluster:  cluster,
		POP3Only: settings.POP3Only(),
	}, err
}
