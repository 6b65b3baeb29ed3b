package receivers

import (
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/option"
)

func TestPendingDomainIsAReceiver(t *testing.T) {
	f := newFixture(t)
	f.dns.Set("a.test", "MX", "10 mx.a.test.")
	f.resolves("a.test", "", "local domain")
	f.must(directory.Options{Directory: f.cfg.Directory}.ChangeDomain(t.Context(), "a.test", map[string]string{option.Pending: option.On}))
	f.resolves("a.test", "a.test", "")
}
