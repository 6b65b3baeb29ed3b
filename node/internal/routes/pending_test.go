package routes

import (
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/option"
)

func TestExplainPendingDomain(t *testing.T) {
	f := newFixture(t)
	directorytest.Add(t, f.dir, "zoe@firm.test", "")
	f.must(nil, directory.Options{Directory: f.dir}.ChangeDomain(t.Context(), "firm.test", map[string]string{option.Pending: option.On}))
	f.contains(f.explain("", "ann@a.test", "zoe@firm.test"), submitted, "its domain is pending", "sent to the MX hosts of firm.test")
	f.contains(f.explain("", "x@far.test", "zoe@firm.test"), external, delivered)
	f.contains(f.explain("", "zoe@firm.test", "x@far.test"), "its domain is pending", "rejected")
}
