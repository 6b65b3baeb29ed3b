package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/outbound/mtasts"
)

const (
	policiesName = "mta-sts.json"
	// policiesInterval is how often the file is saved. Policies lost in a crash are fetched again.
	policiesInterval = 10 * time.Minute
)

// loadPolicies restores the cached MTA-STS policies. They stay valid until they expire (RFC 8461
// section 3.2); otherwise a restart would let an attacker who tampers with DNS downgrade mail to
// plain text.
func (n *Node) loadPolicies() {
	var list []mtasts.Entry
	if err := n.readStateFile(policiesName, &list); err != nil {
		n.log.Warn("cannot load the cached MTA-STS policies; they will be fetched again", "err", err)
		return
	}
	n.policies.Restore(list)
}

// runPolicies keeps the file up to date until ctx is canceled.
func (n *Node) runPolicies(ctx context.Context, tick <-chan time.Time) {
	n.saveStateFile(ctx, policiesName, tick, func() ([]byte, error) { return encodePolicies(n.policies.Entries()) })
}

// encodePolicies encodes the policies whose mode is "enforce", as many as fit in the file.
func encodePolicies(list []mtasts.Entry) ([]byte, error) {
	list = slices.DeleteFunc(append([]mtasts.Entry{}, list...), func(e mtasts.Entry) bool { return e.Policy.Mode != mtasts.Enforce })
	slices.SortFunc(list, func(a, b mtasts.Entry) int { return strings.Compare(a.Domain, b.Domain) })
	return encodeList(list)
}
