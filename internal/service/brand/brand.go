// Package brand holds the name, logo and help link that a provider shows in webmail and the console.
package brand

import (
	"cmp"
	"context"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
)

// The named texts of the directory that store the settings.
const (
	textName    = "brand-name"
	textHelpURL = "help-url"
	textLogo    = "brand-logo" // see storedLogo
)

const (
	maxName    = 40  // characters
	maxHelpURL = 500 // bytes
)

// A Brand is what pages show. The zero value stands for Covey's own.
type Brand struct {
	Name    string
	HelpURL string
	LogoURL string // a path that Store.ServeLogo serves, and that changes with the logo

	// IconSize is the logo's side in pixels if it can replace Covey's icons, and otherwise 0.
	IconSize int
}

// Title returns the name to show.
func (b Brand) Title() string { return cmp.Or(b.Name, "Covey") }

// A Store reads and changes the cluster's Brand. Reading does not block. The zero value has no brand,
// and cannot be changed.
type Store struct{ Directory *directory.Service }

func (s Store) text(name string) string {
	if s.Directory == nil {
		return ""
	}
	return s.Directory.Text(name)
}

func (s Store) setText(ctx context.Context, name, value string) error {
	if err := feature.Branding.Require(s.Directory.Level()); err != nil {
		return err
	}
	return s.Directory.SetText(ctx, name, value)
}

// Get returns the brand in the local replica.
func (s Store) Get() Brand {
	b := Brand{Name: s.Name(), HelpURL: s.HelpURL()}
	if logo, ok := decodeStoredLogo(s.text(textLogo)); ok {
		b.LogoURL = LogoPath + "?v=" + logo.digest
		b.IconSize = logo.iconSize
	}
	return b
}

// Name returns the provider's name, or "" if it is not set.
func (s Store) Name() string { return s.text(textName) }

// SetName sets Name.
func (s Store) SetName(ctx context.Context, name string) error {
	name = strings.TrimSpace(name)
	if !utf8.ValidString(name) || utf8.RuneCountInString(name) > maxName || strings.ContainsFunc(name, unicode.IsControl) {
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf("the brand name must be one line of at most %d characters", maxName))
	}
	return s.setText(ctx, textName, name)
}

// HelpURL returns the target of the help link, or "" if there is none.
func (s Store) HelpURL() string { return s.text(textHelpURL) }

// SetHelpURL sets HelpURL.
func (s Store) SetHelpURL(ctx context.Context, link string) error {
	link = strings.TrimSpace(link)
	if link != "" && !isHelpURL(link) {
		return covey.Errorf(covey.Invalid, "%w", covey.Boundf(
			"invalid help URL: expected a URL such as https://example.org/help or mailto:help@example.org, of at most %d bytes and without a password", maxHelpURL))
	}
	return s.setText(ctx, textHelpURL, link)
}

// isHelpURL rejects credentials in a URL, because the login page shows it to everyone.
func isHelpURL(link string) bool {
	u, err := url.Parse(link)
	if err != nil || len(link) > maxHelpURL || !utf8.ValidString(link) || strings.ContainsFunc(link, unicode.IsSpace) {
		return false
	}
	if u.Scheme == "mailto" {
		return strings.Contains(u.Opaque, "@")
	}
	return (u.Scheme == "https" || u.Scheme == "http") && u.Hostname() != "" && u.User == nil
}
