package keys

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/outbound/sign"
)

const (
	// makeFor is how long keys are made with one look: with many new domains at once it
	// leaves the machine time for others.
	makeFor = 500 * time.Millisecond
	// lookEvery is how often it is looked what has become due, and which records have been
	// published.
	lookEvery = 5 * time.Minute
)

// tended is what was looked at last: as long as it is the same, there is nothing to do.
type tended struct {
	applied uint64
	secret  peer.Secret
	at      time.Time
}

// Run looks after the keys of all domains while this node leads the directory, with each
// tick, until ctx ends.
func (k *Keeper) Run(ctx context.Context, tick <-chan time.Time) {
	said := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		switch err := k.tend(ctx); {
		case err == nil:
			said = ""
		case !errors.Is(err, covey.Unavailable) && ctx.Err() == nil && err.Error() != said: // once is enough
			said = err.Error()
			k.log.Warn("could not look after the DKIM keys", "err", err)
		}
	}
}

func (k *Keeper) tend(ctx context.Context) error {
	if !k.cfg.Leads() || k.cfg.Directory.Level() < directory.LevelKeys {
		k.tended = tended{}
		return nil
	}
	secret, err := k.secret()
	now := k.cfg.Now()
	is := tended{k.cfg.Directory.Applied(), secret, k.tended.at}
	due := now.Sub(is.at) >= lookEvery
	if err != nil || is == k.tended && !due {
		return err
	}
	if due {
		is.at = now
	}
	if err := k.Reseal(ctx); err != nil {
		return err
	}
	begun, whole := time.Now(), true
	for _, d := range k.cfg.Directory.Domains() {
		keys := k.cfg.Directory.Keys(d.Name)
		switch {
		case len(keys) == 0 && time.Since(begun) > makeFor:
			whole = false
			continue
		case len(keys) == 0:
			err = k.first(ctx, d.Name)
		case due:
			err = k.move(ctx, keys, now)
		}
		if err != nil {
			return err
		}
	}
	k.tended.at = is.at
	if whole {
		k.tended = is
	}
	return nil
}

// first makes the first key of a domain. One that can have no record gets none.
func (k *Keeper) first(ctx context.Context, domain string) error {
	if !k.canHaveKey(domain) {
		return nil
	}
	private, err := sign.NewKey()
	if err != nil {
		return err
	}
	_, err = k.add(ctx, directory.Key{Domain: domain}, private, only)
	if errors.Is(err, covey.Exists) || errors.Is(err, covey.NotFound) || errors.Is(err, covey.Invalid) {
		return nil // it has one by now, or went, or can have none
	}
	return err
}

// move lets a key sign whose record has been published, and removes those that have not
// signed for long.
func (k *Keeper) move(ctx context.Context, keys []directory.Key, now time.Time) error {
	for i, key := range keys {
		if i+1 < len(keys) && now.Sub(keys[i+1].Signs) > keepOld {
			k.log.Info("removing a DKIM key that has not signed for long", "domain", key.Domain, "selector", key.Selector)
			if err := k.cfg.Directory.RemoveKey(ctx, key.Domain, key.Selector); err != nil && !errors.Is(err, covey.NotFound) {
				return err
			}
			continue
		}
		if !key.Signs.After(now) || !k.published(ctx, key) {
			continue
		}
		k.log.Info("the record of a DKIM key is published: it signs from now on", "domain", key.Domain, "selector", key.Selector)
		if err := k.cfg.Directory.StartKey(ctx, key.Domain, key.Selector, now); err != nil && !errors.Is(err, covey.NotFound) {
			return err
		}
	}
	return nil
}

// published reports whether DNS surely has the record of a key.
func (k *Keeper) published(ctx context.Context, key directory.Key) bool {
	if k.cfg.Published == nil {
		return false
	}
	s, err := k.Open(key)
	if err != nil {
		return false
	}
	is, err := k.cfg.Published(ctx, s)
	return err == nil && is
}

// Reseal seals all keys with the secret that this node uses first, as far as they are
// sealed with another one that it uses. When it returns nil the others are not needed any
// more.
func (k *Keeper) Reseal(ctx context.Context) error {
	if k.cfg.Directory.Level() < directory.LevelKeys {
		return nil // there are none
	}
	k.sealing.Lock()
	defer k.sealing.Unlock()
	to, err := k.secret()
	if err == nil {
		err = k.cfg.Directory.Confirm(ctx)
	}
	if err != nil {
		return err
	}
	c := directory.SealKeys{Secret: to.Fingerprint()}
	for _, d := range k.cfg.Directory.Domains() {
		for _, key := range k.cfg.Directory.Keys(d.Name) {
			if key.Secret == c.Secret || !k.Usable(key) {
				continue
			}
			one, err := k.resealed(key, to)
			if errors.Is(err, covey.Denied) || errors.Is(err, covey.NotFound) {
				continue // it cannot be opened, or is gone
			}
			if err != nil {
				return err
			}
			if c.Keys = append(c.Keys, one); len(c.Keys) < directory.MaxResealed {
				continue
			}
			if err := k.cfg.Directory.SealKeys(ctx, c); err != nil {
				return err
			}
			c.Keys = nil
		}
	}
	if len(c.Keys) == 0 {
		return nil
	}
	return k.cfg.Directory.SealKeys(ctx, c)
}

func (k *Keeper) resealed(key directory.Key, to peer.Secret) (directory.Resealed, error) {
	key, was, err := k.cfg.Directory.SealedKey(key.Domain, key.Selector)
	if err != nil {
		return directory.Resealed{}, err
	}
	plain, err := k.unseal(key, was)
	return directory.Resealed{Domain: key.Domain, Selector: key.Selector, Was: was, Sealed: to.Seal(plain, about(key.Domain, key.Selector))}, err
}
