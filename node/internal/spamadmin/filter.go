package spamadmin

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound/spam"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
)

// SpamStatus updates this node's spam filter model and describes it.
func (s *Service) SpamStatus(ctx context.Context) admin.SpamFilter {
	st := s.cfg.Spam.Status(ctx)
	f := admin.SpamFilter{
		Active:   st.Active,
		Lessons:  lessons(st.Lessons),
		Required: spam.MinLessons,
		Built:    st.Built,
		Accounts: []admin.SpamTeacher{},
	}
	if st.Err != nil {
		f.Error = st.Err.Error()
	}
	if !st.Active {
		f.Advice = s.filterAdvice(st)
	}
	for _, t := range st.Accounts {
		address := fmt.Sprintf("id:%d", uint64(t.Account))
		if a, err := s.cfg.Directory.ByID(ctx, t.Account); err == nil {
			address = a.Address.String()
		}
		f.Accounts = append(f.Accounts, admin.SpamTeacher{
			ID:       t.Account,
			Address:  address,
			Stored:   lessons(t.Stored),
			Used:     lessons(t.Used),
			Disputed: t.Disputed,
		})
	}
	return f
}

// filterAdvice says how a filter that is off can get the lessons that it lacks.
func (s *Service) filterAdvice(st spam.Status) string {
	const train = "run `covey spam train --all`"
	automatic, _ := s.cfg.Directory.SpamAutolearn()
	switch {
	case !feature.SpamAutolearn.On(s.cfg.Directory.Level()):
		return "finish the upgrade, and " + train
	case st.Lessons[spam.Spam] < spam.MinLessons:
		return "ask users to move spam to Junk, or " + train + " if their Junk folders have some"
	case automatic:
		return "wait until the users who report spam have read more mail, or " + train
	}
	return train + " to learn from mail that users have read and kept"
}

// filterNotices says whether the spam filter is off or does not learn by itself, and what to do.
func (s *Service) filterNotices() (notices []string) {
	st, ok := s.cfg.Spam.LastStatus()
	if !ok {
		return nil
	}
	if !st.Active && st.Err == nil {
		notices = append(notices, fmt.Sprintf("The spam filter is off: it has learned %d good and %d spam messages, and needs %d of each; %s",
			st.Lessons[spam.Good], st.Lessons[spam.Spam], spam.MinLessons, s.filterAdvice(st)))
	}
	if _, undecided := s.cfg.Directory.SpamAutolearn(); undecided {
		notices = append(notices, "Automatic spam learning is off; once all nodes are upgraded, run `covey cluster set --spam-autolearn on`")
	}
	return notices
}

// LearnSpam teaches the spam filter the mail of all accounts or of an imported one, and returns the
// number of new lessons.
func (s *Service) LearnSpam(ctx context.Context, r admin.SpamLearnRequest) (admin.Lessons, error) {
	if r.All == (r.Name != "") {
		return admin.Lessons{}, errAccountOrAll
	}
	if r.All {
		n, err := s.cfg.Spam.SeedAll(ctx)
		return lessons(n), err
	}
	if automatic, _ := s.cfg.Directory.SpamAutolearn(); !automatic {
		return admin.Lessons{}, covey.Errorf(covey.Denied, "automatic learning is off")
	}
	a, err := s.spamAccount(ctx, r.Name)
	if err != nil {
		return admin.Lessons{}, err
	}
	n, err := s.cfg.Spam.Seed(ctx, a)
	return lessons(n), err
}

var errAccountOrAll = covey.Errorf(covey.Invalid, "specify either an account or all accounts")

// TrainSpam teaches the spam filter the mail that an account already has, and returns the number of
// new lessons.
func (s *Service) TrainSpam(ctx context.Context, name string) (admin.Lessons, error) {
	a, err := s.spamAccount(ctx, name)
	if err != nil {
		return admin.Lessons{}, err
	}
	n, err := s.cfg.Spam.Train(ctx, a)
	return lessons(n), err
}

// ResetSpam deletes lessons, and returns how many.
func (s *Service) ResetSpam(ctx context.Context, r admin.SpamResetRequest) (admin.Lessons, error) {
	if r.All == (r.Name != "") {
		return admin.Lessons{}, errAccountOrAll
	}
	if r.All {
		n, err := s.cfg.Spam.ResetAll(ctx)
		return lessons(n), err
	}
	a, err := s.spamAccount(ctx, r.Name)
	if err != nil {
		return admin.Lessons{}, err
	}
	n, err := s.cfg.Spam.Reset(ctx, a)
	return lessons(n), err
}

func (s *Service) spamAccount(ctx context.Context, name string) (directory.Account, error) {
	a, _, err := s.cfg.Undelete.Lookup(ctx, name)
	if err == nil && a.ID == 0 {
		err = covey.Errorf(covey.NotFound, "account %s was removed, so its lessons are not used", name)
	}
	return a, err
}

func lessons(n [2]int) admin.Lessons { return admin.Lessons{Good: n[spam.Good], Spam: n[spam.Spam]} }
