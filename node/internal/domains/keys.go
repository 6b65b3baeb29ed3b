package domains

import (
	"context"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// Keys returns the DKIM keys of a domain, or of all domains if name is empty.
func (s *Service) Keys(_ context.Context, name string) ([]admin.Key, error) {
	list := []admin.Key{}
	if name != "" {
		if !s.cfg.Directory.Local(name) {
			return nil, errUnknownDomain(name)
		}
		return append(list, s.keysOf(name)...), nil
	}
	for _, d := range s.cfg.Directory.Domains() {
		list = append(list, s.keysOf(d.Name)...)
	}
	return list, nil
}

// keysOf describes the keys of a domain, in the order in which they take effect.
func (s *Service) keysOf(domain string) (list []admin.Key) {
	now := time.Now()
	keys := s.cfg.Directory.Keys(domain)
	signing, _ := directory.Signing(keys, now)
	for i, k := range keys {
		key := admin.Key{Domain: k.Domain, Selector: k.Selector, State: admin.KeyOld, Made: k.Made, Signs: k.Signs}
		switch {
		case k.Signs.After(now):
			key.State = admin.KeyWaits
		case k == signing:
			key.State = admin.KeySigns
		default:
			key.Ended = &keys[i+1].Signs
		}
		if !s.cfg.Keys.Usable(k) {
			key.State = admin.KeyClosed
		}
		list = append(list, key)
	}
	return list
}

// ImportKey adds an existing private key to a domain.
func (s *Service) ImportKey(ctx context.Context, r admin.KeyRequest) (admin.Key, error) {
	k, err := s.cfg.Keys.Import(ctx, r.Domain, r.Selector, []byte(r.PEM))
	return s.describeKey(k), err
}

// RotateKey generates a new key for a domain.
func (s *Service) RotateKey(ctx context.Context, name string) (admin.Key, error) {
	k, err := s.cfg.Keys.Rotate(ctx, name)
	return s.describeKey(k), err
}

// RemoveKey removes a key and returns the key that now signs for the domain, if any.
func (s *Service) RemoveKey(ctx context.Context, r admin.KeyRequest) (admin.Key, error) {
	k, err := s.cfg.Keys.Remove(ctx, r.Domain, r.Selector)
	return s.describeKey(k), err
}

// describeKey converts a key to an admin.Key. It returns the zero value if the domain has no such
// key.
func (s *Service) describeKey(k directory.Key) admin.Key {
	for _, key := range s.keysOf(k.Domain) {
		if key.Selector == k.Selector {
			return key
		}
	}
	return admin.Key{}
}
