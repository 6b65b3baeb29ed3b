package sqluser

import (
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/testenv/ldapstub"
)

// A user's second address is still at another server while its domain is pending.
func TestForwardToOwnAddressInAPendingDomain(t *testing.T) {
	for pending, want := range map[string]string{option.On: "[ann@firm.test] false", "": "[] false"} {
		stub, s := ldapstub.Start(t, ldapstub.Standard), newStubSite(t, directory.Level)
		options := directory.Options{Directory: s.dir}
		if err := s.dir.AddDomain(t.Context(), "firm.test"); err != nil {
			t.Fatal(err)
		}
		if err := options.ChangeDomain(t.Context(), "firm.test", map[string]string{option.Pending: pending}); err != nil {
			t.Fatal(err)
		}
		s.use(stub.Settings("openldap") + "forward_attribute = \"maildrop\"\n")
		putUser(stub, "ann", "", "mailAlternateAddress: ann@firm.test", "mailDrop: ann@firm.test")
		s.expectForwarding("ann", want)
	}
}
