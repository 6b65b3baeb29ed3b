package davclient

import (
	"context"
	"encoding/xml"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/url"
	"strings"
)

type multistatus struct {
	Resources []resource `xml:"DAV: response"`
	Token     string     `xml:"DAV: sync-token"`
}

type resource struct {
	Path         string `xml:"DAV: href"`
	Status       string `xml:"DAV: status"`
	ETag         string `xml:"DAV: propstat>prop>getetag"`
	Principal    string `xml:"DAV: propstat>prop>current-user-principal>href"`
	Calendars    string `xml:"propstat>prop>calendar-home-set>href"`
	AddressBooks string `xml:"propstat>prop>addressbook-home-set>href"`
}

func (c Client) query(ctx context.Context, method, path, depth, body string) (multistatus, error) {
	var m multistatus
	resp, err := c.Do(ctx, method, path, body, "Depth: "+depth, "Content-Type: application/xml")
	if err != nil {
		return m, err
	}
	if resp.Status != http.StatusMultiStatus {
		return m, &StatusError{method + " " + path, resp.Status, resp.Body}
	}
	if err := xml.Unmarshal([]byte(resp.Body), &m); err != nil {
		return m, fmt.Errorf("%s %s: %w: %w", method, path, ErrResponse, err)
	}
	for i, r := range m.Resources {
		u, err := url.Parse(r.Path)
		if err != nil {
			return m, fmt.Errorf("%s %s: %w: %w", method, path, ErrResponse, err)
		}
		m.Resources[i].Path = u.Path
	}
	return m, nil
}

// propfind returns at least one resource.
func (c Client) propfind(ctx context.Context, path, depth, properties string) ([]resource, error) {
	m, err := c.query(ctx, "PROPFIND", path, depth, `<propfind xmlns="DAV:"><prop>`+properties+`</prop></propfind>`)
	if err == nil && len(m.Resources) == 0 {
		err = fmt.Errorf("PROPFIND %s: %w: it is empty", path, ErrResponse)
	}
	return m.Resources, err
}

// Homes has the paths below which a user's collections are.
type Homes struct{ Calendars, AddressBooks string }

// Discover finds the user's homes.
func (c Client) Discover(ctx context.Context) (Homes, error) {
	root, err := c.propfind(ctx, "/dav/", "0", `<current-user-principal/>`)
	if err != nil {
		return Homes{}, err
	}
	principal, err := c.propfind(ctx, root[0].Principal, "0",
		`<calendar-home-set xmlns="urn:ietf:params:xml:ns:caldav"/><addressbook-home-set xmlns="urn:ietf:params:xml:ns:carddav"/>`)
	if err != nil {
		return Homes{}, err
	}
	return Homes{principal[0].Calendars, principal[0].AddressBooks}, nil
}

// A Listing has the ETags of a collection's members, by name.
type Listing map[string]string

// List lists a collection or a home.
func (c Client) List(ctx context.Context, collection string) (Listing, error) {
	resources, err := c.propfind(ctx, collection, "1", `<getetag/>`)
	if err != nil {
		return nil, err
	}
	list := make(Listing)
	return list, list.apply(collection, resources)
}

func (l Listing) apply(collection string, resources []resource) error {
	seen := make(map[string]bool)
	for _, r := range resources {
		name, inside := strings.CutPrefix(r.Path, collection)
		switch {
		case !inside, seen[name]:
			return fmt.Errorf("%w: %s is listed twice, or is not in %s", ErrResponse, r.Path, collection)
		case name == "":
		case strings.Contains(r.Status, " 404"):
			delete(l, name)
		default:
			l[name] = r.ETag
		}
		seen[name] = true
	}
	return nil
}

// A Mirror is what a device knows that only follows sync tokens (RFC 6578). The zero value has never synced.
type Mirror struct {
	Listing  Listing
	Token    string
	Restarts int // how often the server has rejected the token
}

// Sync brings a mirror up to date, asking for at most limit changes at a time.
func (c Client) Sync(ctx context.Context, collection string, m *Mirror, limit int) error {
	const report = `<sync-collection xmlns="DAV:"><sync-token>%s</sync-token><sync-level>1</sync-level>` +
		`<limit><nresults>%d</nresults></limit><prop><getetag/></prop></sync-collection>`
	for {
		page, err := c.query(ctx, "REPORT", collection, "0", fmt.Sprintf(report, html.EscapeString(m.Token), limit))
		rejected := Status(err) == http.StatusForbidden && strings.Contains(err.Error(), "valid-sync-token")
		if rejected && m.Token != "" {
			*m = Mirror{Restarts: m.Restarts + 1}
			continue
		}
		if err != nil {
			return err
		}
		if page.Token == "" || page.truncated() && page.Token == m.Token {
			return fmt.Errorf("REPORT %s: %w: no new sync token", collection, ErrResponse)
		}
		next := make(Listing)
		maps.Copy(next, m.Listing)
		if err := next.apply(collection, page.Resources); err != nil {
			return err
		}
		m.Listing, m.Token = next, page.Token
		if !page.truncated() {
			return nil
		}
	}
}

func (m multistatus) truncated() bool {
	for _, r := range m.Resources {
		if strings.Contains(r.Status, " 507") {
			return true
		}
	}
	return false
}
