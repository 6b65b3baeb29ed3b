package smtpd

import (
	"context"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/virus"
)

func TestDeferralCause(t *testing.T) {
	for want, errs := range map[string][]error{
		causeServer: {
			covey.Unavailable, covey.Unknown, covey.DiskFull, covey.Internal, context.DeadlineExceeded,
			memory.ErrExhausted, virus.ErrScannerDown, inbound.ErrScannerDown, directory.ErrNoDomain,
		},
		causeMailbox: {covey.OverQuota, directory.ErrMigrating},
		"":           {nil, covey.NotFound, covey.Denied, covey.Limit, context.Canceled, delivery.ErrOvertaken, virus.ErrOverLimit},
	} {
		for _, err := range errs {
			if got := deferralCause(atRcpt, MX, err); got != want {
				t.Errorf("%v: got cause %q, want %q", err, got, want)
			}
		}
	}
}
