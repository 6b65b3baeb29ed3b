package directory

import (
	"cmp"
	"context"
	"strings"

	"golang.org/x/net/idna"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

// The named texts that describe the cluster to mail clients and other servers.
const (
	textClientHostname = "client-hostname"
	textMTASTS         = "mta-sts"
)

// ClientHostname returns the host name that mail clients should connect to, in ASCII and lower case.
// If it is empty, each node gives its own.
func (s *Service) ClientHostname() string { return s.Text(textClientHostname) }

// SetClientHostname sets the name that ClientHostname returns.
func (s *Service) SetClientHostname(ctx context.Context, name string) error {
	ascii, err := idna.Lookup.ToASCII(strings.TrimSuffix(name, "."))
	if err == nil {
		_, err = covey.ParseDomain(ascii)
	}
	if name != "" && (err != nil || !strings.Contains(ascii, ".")) {
		return covey.Errorf(covey.Invalid, "invalid client host name %.255q: expected a name such as mail.example.org", name)
	}
	if err := feature.ClientHostname.Require(s.Level()); err != nil {
		return err
	}
	return s.SetText(ctx, textClientHostname, ascii)
}

// MTASTS returns the mode of the MTA-STS policy that the cluster serves.
func (s *Service) MTASTS() string { return cmp.Or(s.Text(textMTASTS), "testing") }

// SetMTASTS sets the mode that MTASTS returns.
func (s *Service) SetMTASTS(ctx context.Context, mode string) error {
	if mode != "testing" && mode != "enforce" && mode != "none" {
		return covey.Errorf(covey.Invalid, "invalid MTA-STS mode %.40q: expected testing, enforce or none", mode)
	}
	if err := feature.MTASTS.Require(s.Level()); err != nil {
		return err
	}
	return s.SetText(ctx, textMTASTS, mode)
}
