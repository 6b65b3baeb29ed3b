package dav

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/option"
)

// The address may belong to someone else, who would get the invitation.
func TestNoBusyTimesInAPendingDomainAlias(t *testing.T) {
	ann := newFixture(t)
	ann.add("bob@example.org").put(cal+"a", atHour(1))
	ann.becomeColleagues()
	dir := ann.dir
	ann.check(dir.AddDomain(t.Context(), "firm.test"))
	ann.check(dir.EditAlias(t.Context(), directory.EditAlias{Address: covey.Address{Domain: "firm.test"}, Targets: []covey.Address{{Domain: "example.org"}}}))
	query := busyQuery(byAnn, "ATTENDEE:mailto:bob@firm.test")
	ann.do("POST "+outboxPath, query).want(200, "BUSY:20900105T01")
	ann.check(directory.Options{Directory: dir}.ChangeDomain(t.Context(), "firm.test", map[string]string{option.Pending: option.On}))
	ann.do("POST "+outboxPath, query).want(200, "!BUSY:20900105T01")
}
