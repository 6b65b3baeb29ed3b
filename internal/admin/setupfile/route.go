package setupfile

import (
	"fmt"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/node/admin"
)

// MaxRouteFile is the size limit of a route's password file or CA file, in bytes.
const MaxRouteFile = 64 << 10

// RouteText returns the text in such a file, without the final line ends.
func RouteText(name string, content []byte) (string, error) {
	text := strings.TrimRight(string(listfile.Text(content)), "\n")
	if text == "" {
		return "", fmt.Errorf("%s is empty", name)
	}
	return text, nil
}

func (s Source) readRoute(t *table) Field[admin.RouteRequest] {
	t.require("kind")
	t.require("match")
	anyText := fromString(func(s string) (string, error) { return s, nil })
	match := field(t, "match", anyText)
	r := admin.RouteRequest{Password: field(t, "password_file", fromString(s.readRouteFile)).Value, Replace: true}
	r.RouteKey = admin.RouteKey{Kind: field(t, "kind", anyText).Value, Match: match.Value}
	r.RouteOptions = admin.RouteOptions{
		Via:     field(t, "via", anyText).Value,
		TLS:     field(t, "tls", anyText).Value,
		CA:      field(t, "ca_file", fromString(s.readRouteFile)).Value,
		User:    field(t, "user", anyText).Value,
		Account: field(t, "account", validString(covey.ParseAddress)).Value,
		To:      field(t, "to", validString(covey.ParseAddress)).Value,
		Domain:  field(t, "domain", anyText).Value,
	}
	for _, client := range list(t, "clients", anyText) {
		r.Clients = append(r.Clients, client.Value)
	}
	return Field[admin.RouteRequest]{r, match.Line}
}

func (s Source) readRouteFile(name string) (string, error) {
	path, err := s.path(name)
	if err != nil {
		return "", err
	}
	content, err := s.ReadFile(path, MaxRouteFile)
	if err != nil {
		return "", err
	}
	return RouteText(path, content)
}
