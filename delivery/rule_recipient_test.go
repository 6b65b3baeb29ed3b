package delivery_test

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/mailrule"
)

func TestRuleRecipientFailsIfDomainAliasIsUnreadable(t *testing.T) {
	s := newSite(t, directory.Level)
	to := s.at("ann@b.test")
	s.must(s.dir.EditAlias(t.Context(), directory.EditAlias{Edit: directory.CreateAlias, Address: covey.Address{Domain: "b.test"}, Targets: []covey.Address{{Domain: "a.test"}}}))
	_, _ = s.dir.Alias(to) // cached, so that only the read of the domain alias fails
	s.must(s.state.Close())
	if r, err := delivery.RuleRecipient(s.dir, mailrule.Origin{}, to); !errors.Is(err, covey.Unavailable) {
		t.Errorf("got %+v, %v", r, err)
	}
}
