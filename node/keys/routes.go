package keys

import (
	"context"
	"encoding/base64"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
)

const (
	routeLabel       = "route password" // the associated data; no DKIM key has this name
	maxRoutePassword = 1024             // bytes
)

// SetRoute encrypts a password and stores the route with it. Unlike with separate calls, this node
// cannot finish a rotation of the secret in between.
func (k *Keeper) SetRoute(ctx context.Context, c directory.SetRoute, password string) (err error) {
	if password == "" {
		return k.cfg.Directory.RouteEditor().Set(ctx, c)
	}
	k.sealing.Lock()
	defer k.sealing.Unlock()
	if c.Route.Hop.Password, err = k.SealRoutePassword(password); err != nil {
		return err
	}
	return k.cfg.Directory.RouteEditor().Set(ctx, c)
}

// SealRoutePassword encrypts the password of a route's next hop with the primary cluster secret.
// To store it, use SetRoute instead.
func (k *Keeper) SealRoutePassword(password string) (string, error) {
	if password == "" || len(password) > maxRoutePassword || strings.ContainsAny(password, "\x00\r\n") {
		return "", covey.Errorf(covey.Invalid, "the password must be one line of 1 to %d bytes", maxRoutePassword)
	}
	secret, err := k.secret()
	if err != nil {
		return "", err
	}
	return sealPassword(password, secret), nil
}

// sealPassword returns the secret's fingerprint, a space, and the ciphertext in base64.
func sealPassword(password string, secret peer.Secret) string {
	return secret.Fingerprint() + " " + base64.StdEncoding.EncodeToString(secret.Seal([]byte(password), routeLabel))
}

// OpenRoutePassword is the inverse of SealRoutePassword. It returns Denied if the password is encrypted
// with a secret that this node does not have.
func (k *Keeper) OpenRoutePassword(sealed string) (string, error) {
	fingerprint, encoded, ok := strings.Cut(sealed, " ")
	ciphertext, err := base64.StdEncoding.DecodeString(encoded)
	if !ok || err != nil {
		return "", covey.Errorf(covey.Corrupt, "the route's encrypted password is malformed")
	}
	for _, s := range k.cfg.Secrets() {
		if s.Fingerprint() == fingerprint {
			plain, err := s.Open(ciphertext, routeLabel)
			return string(plain), err
		}
	}
	return "", covey.Errorf(covey.Denied, "the route's password is encrypted with cluster secret %s, which this node does not have", fingerprint)
}

func (k *Keeper) resealRoutes(ctx context.Context, to peer.Secret) error {
	current := to.Fingerprint() + " "
	return k.cfg.Directory.RouteEditor().Reseal(ctx, func(sealed string) string {
		if strings.HasPrefix(sealed, current) {
			return sealed
		}
		password, err := k.OpenRoutePassword(sealed)
		if err != nil {
			return sealed // another node may have the secret
		}
		return sealPassword(password, to)
	})
}
