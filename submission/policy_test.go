package submission

import (
	"context"
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
)

// fakeResolver hosts example.org and allows one external recipient per message.
type fakeResolver struct{}

func (fakeResolver) Recipient(_ context.Context, to covey.Address) (delivery.Recipient, error) {
	if to.Domain != "example.org" {
		return delivery.Recipient{}, covey.Denied
	}
	return delivery.Recipient{Address: to}, nil
}

func (fakeResolver) Outside(_ covey.AccountID, to covey.Address, others int) (delivery.Recipient, error) {
	if others > 0 {
		return delivery.Recipient{}, covey.Limit
	}
	return delivery.Recipient{Address: to}, nil
}

func TestRecipients(t *testing.T) {
	user := &Recipients{Resolver: fakeResolver{}, User: new(directory.Account), Max: 3}
	anonymous := &Recipients{Resolver: fakeResolver{}, Max: 3}
	for _, tt := range []struct {
		list          *Recipients
		local, domain string
		index         int
		err           error
	}{
		{anonymous, "a", "example.org", 0, nil},
		{anonymous, "a", "remote.example", 0, covey.Denied},
		{user, "a", "example.org", 0, nil},
		{user, "a", "remote.example", 1, nil},
		{user, "b", "remote.example", 0, covey.Limit},
		{user, "b", "example.org", 2, nil},
		{user, "B", "example.org", 2, nil}, // a duplicate does not count toward Max
		{user, "c", "example.org", 0, covey.Limit},
	} {
		to := covey.Address{Local: tt.local, Domain: tt.domain}
		if i, err := tt.list.Add(t.Context(), to); i != tt.index || !errors.Is(err, tt.err) {
			t.Errorf("Add(%s) = %d, %v; want %d, %v", to, i, err, tt.index, tt.err)
		}
	}
}
