// Package sso logs browsers in through an OpenID Connect provider, using the authorization code
// flow with PKCE. It establishes who the user is at the provider. Package logon decides whether that
// identity may log in, and the front ends render the pages and keep the sessions.
//
// The settings are stored in the cluster configuration, with the client secret encrypted. The state
// of a login is kept in a cookie that is encrypted with the cluster secret, so any node can handle
// the callback. The provider is contacted only during a login, so nothing else depends on it.
//
// Limits: 10 s and 1 MiB per request to the provider, 32 concurrent logins waiting for it, and 10
// minutes to complete a login.
package sso

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/textedit"
)

// textName is the key under which the settings are stored (see directory.Service.Text).
const textName = "oidc"

// secretLabel binds the encrypted client secret to its purpose. It is part of the stored format.
const secretLabel = "OpenID Connect client secret"

// Config configures a Service. Directory and Secrets are required.
type Config struct {
	Directory *directory.Service
	Secrets   func() []peer.Secret // the cluster secrets in use; the first one encrypts
	Hostname  string               // this node's name in the audit log
	Logger    *slog.Logger         // nil discards logs
	Now       func() time.Time     // nil means time.Now
}

// A Service is the client of the cluster's provider. It is safe for concurrent use.
type Service struct {
	cfg      Config
	log      *slog.Logger
	waiting  chan struct{}            // holds a value for each login that is waiting for the provider
	provider atomic.Pointer[provider] // cached result of discovery
}

// New returns a Service. It does no I/O and starts nothing.
func New(cfg Config) *Service {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	log := cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	return &Service{cfg: cfg, log: log.With("component", "sso"), waiting: make(chan struct{}, maxWaiting)}
}

// Settings describe the provider, and Covey's registration as its client.
type Settings struct {
	Issuer   string `json:"issuer"`
	ClientID string `json:"client_id"`
	Name     string `json:"name,omitempty"` // shown on the login button
	CA       string `json:"ca,omitempty"`   // PEM certificates that replace the system's root certificates
}

// storedSettings is the JSON form of the settings in the directory.
type storedSettings struct {
	Settings
	Sealed []byte `json:"sealed,omitempty"` // the encrypted client secret; empty for a public client
}

// ErrNotConfigured is returned if the cluster has no provider.
var ErrNotConfigured = covey.Errorf(covey.NotFound, "no OpenID Connect provider is configured: see `covey cluster oidc set`")

func (s *Service) load() (storedSettings, error) {
	return decodeSettings(s.cfg.Directory.Text(textName))
}

func decodeSettings(text string) (stored storedSettings, err error) {
	if text == "" {
		return stored, ErrNotConfigured
	}
	if err := json.Unmarshal([]byte(text), &stored); err != nil {
		return stored, covey.Errorf(covey.Corrupt, "decode the OpenID Connect settings: %w", err)
	}
	return stored, nil
}

// Settings returns the current settings, or ErrNotConfigured.
func (s *Service) Settings() (Settings, error) {
	stored, err := s.load()
	return stored.Settings, err
}

// Name returns the provider's name for the login button. It returns "" if there is no provider or s
// is nil.
func (s *Service) Name() string {
	if s == nil {
		return ""
	}
	stored, err := s.load()
	if err != nil {
		return ""
	}
	return cmp.Or(stored.Name, "single sign-on")
}

// Set stores new settings without contacting the provider. The secret is empty for a public client.
func (s *Service) Set(ctx context.Context, settings Settings, secret string) error {
	const maxField = 1024
	if err := feature.OIDC.Require(s.cfg.Directory.Level()); err != nil {
		return err
	}
	if err := checkIssuer(settings.Issuer); err != nil {
		return err
	}
	if _, err := newClient(settings.CA); err != nil {
		return err
	}
	if settings.ClientID == "" || max(len(settings.ClientID), len(settings.Name), len(secret)) > maxField {
		return covey.Errorf(covey.Invalid, "a client ID is required, and the ID, the name and the secret are limited to %d bytes", maxField)
	}
	text, err := s.encode(settings, []byte(secret))
	if err != nil {
		return err
	}
	return s.cfg.Directory.SetText(ctx, textName, text)
}

func (s *Service) encode(settings Settings, secret []byte) (_ string, err error) {
	stored := storedSettings{Settings: settings}
	if len(secret) > 0 {
		if stored.Sealed, err = s.seal(secret, secretLabel); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(stored)
	return string(text), err
}

// Remove removes the settings. Links are kept, and work again if the same issuer is configured.
func (s *Service) Remove(ctx context.Context) error {
	return s.cfg.Directory.SetText(ctx, textName, "")
}

// Reseal re-encrypts the client secret with this node's first cluster secret, if it is currently
// encrypted with one of the node's other secrets.
func (s *Service) Reseal(ctx context.Context) error {
	return textedit.Update(ctx, s.cfg.Directory, textName, func(old string) (string, error) {
		stored, _ := decodeSettings(old) // Check reports settings that cannot be used
		for i, secret := range s.cfg.Secrets() {
			if plain, err := secret.Open(stored.Sealed, secretLabel); err == nil && i > 0 {
				return s.encode(stored.Settings, plain)
			}
		}
		return old, nil
	})
}

func (s *Service) seal(plain []byte, label string) ([]byte, error) {
	secrets := s.cfg.Secrets()
	if len(secrets) == 0 {
		return nil, covey.Errorf(covey.Unavailable, "this node has no cluster secret yet")
	}
	return secrets[0].Seal(plain, label), nil
}

// unseal is the inverse of seal. It tries every secret, because nodes differ during a rotation.
func (s *Service) unseal(sealed []byte, label string) ([]byte, bool) {
	for _, secret := range s.cfg.Secrets() {
		if plain, err := secret.Open(sealed, label); err == nil {
			return plain, true
		}
	}
	return nil, false
}

func (s *Service) clientSecret(stored storedSettings) (string, error) {
	secret, ok := s.unseal(stored.Sealed, secretLabel)
	if !ok && len(stored.Sealed) > 0 {
		return "", covey.Errorf(covey.Unavailable, "the client secret is encrypted with a cluster secret that this node does not have: run `covey cluster oidc set` again")
	}
	return string(secret), nil
}

// Check reports whether this node can use the current settings. It contacts the provider.
func (s *Service) Check(ctx context.Context) error {
	stored, err := s.load()
	if err != nil {
		return err
	}
	secret, err := s.clientSecret(stored)
	if err != nil {
		return err
	}
	return s.TryClient(ctx, stored.Settings, secret)
}

// Try reports whether this node can reach the provider that the settings name. It changes nothing.
func (s *Service) Try(ctx context.Context, settings Settings) error {
	_, err := s.discover(ctx, settings)
	return err
}

// TryClient is like Try, and also checks that a client with the given secret can verify the provider's
// ID tokens. The secret is empty for a public client.
func (s *Service) TryClient(ctx context.Context, settings Settings, secret string) error {
	p, err := s.discover(ctx, settings)
	if err == nil && len(p.usableAlgorithms(secret)) == 0 {
		return covey.Errorf(covey.Invalid, "the provider signs ID tokens only with %.100q, which this client cannot verify: select a signing key (RSA or ECDSA) at the provider",
			strings.Join(p.algorithms, ", "))
	}
	return err
}
