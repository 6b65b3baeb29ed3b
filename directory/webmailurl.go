package directory

import (
	"context"
	"net/url"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/redact"
)

// textWebmailURL is the named text that holds the result of WebmailURL.
const textWebmailURL = "webmail-url"

// WebmailURL returns the scheme and host at which users reach webmail, or "" if the operator has not
// set them.
func (s *Service) WebmailURL() string { return s.Text(textWebmailURL) }

// SetWebmailURL sets the value that WebmailURL returns.
func (s *Service) SetWebmailURL(ctx context.Context, text string) error {
	const maxLength = 300
	text = strings.TrimSuffix(text, "/")
	if u, err := url.Parse(text); text != "" && (err != nil || len(text) > maxLength || u.Scheme != "https" && u.Scheme != "http" ||
		u.Hostname() == "" || text != u.Scheme+"://"+u.Host) {
		return covey.Errorf(covey.Invalid, "invalid webmail URL %.100q: expected a URL without a path, such as https://mail.example.org", redact.Server(text))
	}
	if err := feature.WebmailURL.Require(s.Level()); err != nil {
		return err
	}
	return s.SetText(ctx, textWebmailURL, text)
}
