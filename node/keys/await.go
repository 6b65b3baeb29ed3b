package keys

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/outbound/sign"
)

// awaitInterval is how often Await checks for the key.
const awaitInterval = 100 * time.Millisecond

// Await is like Current, but waits for a domain that is about to get its first key because it was
// just added or the cluster was just upgraded. If ctx is done first, Await returns ctx's error.
func (k *Keeper) Await(ctx context.Context, domain string) (string, error) {
	for {
		name := k.Current(domain)
		if name != "" || !k.cfg.Directory.Local(domain) || k.cfg.Directory.Level() < directory.LevelKeys || !k.canHaveKey(domain) {
			return name, nil
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(awaitInterval):
		}
	}
}

// canHaveKey reports whether the name of a DKIM record in the domain would fit into DNS.
func (k *Keeper) canHaveKey(domain string) bool {
	_, err := covey.ParseDomain(sign.NewSelector(k.cfg.Now()) + "._domainkey." + domain)
	return err == nil
}
