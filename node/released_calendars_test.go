package node

import (
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
)

// calendarsDomain has the accounts that the release 3bd9d02 added to its sample.
const calendarsDomain = "@example.com"

// releasedCalendars is what a release reported for its sample.
type releasedCalendars struct {
	DAV     map[string]map[string]releasedCollection // by user and path
	Domains []admin.Domain
	Routes  []admin.Route
	Shares  []admin.CalendarShare
}

type releasedCollection struct {
	Name, Color string
	Objects     map[string]string // checksums by name
}

func withCalendarsOf(commit string) func(*testing.T, *Node) {
	return func(t *testing.T, n *Node) { checkReleasedCalendars(t, n, commit) }
}

func checkReleasedCalendars(t *testing.T, n *Node, commit string) {
	b, err := os.ReadFile("testdata/released/calendars/" + commit + ".json")
	if err != nil {
		t.Fatal(err)
	}
	var want releasedCalendars
	if err := json.Unmarshal(b, &want); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the domains' settings are converted", func() bool { return feature.DomainSettings.On(n.engine.directory.Level()) })
	got := releasedCalendars{
		DAV:     make(map[string]map[string]releasedCollection),
		Domains: call(t, n, ops.DomainList, admin.Empty{}),
		Routes:  call(t, n, ops.RouteList, admin.Empty{}),
		Shares:  call(t, n, ops.CalendarShares, admin.Name{Name: "mia" + calendarsDomain}),
	}
	for user, collections := range want.DAV {
		got.DAV[user] = make(map[string]releasedCollection)
		for path := range collections {
			got.DAV[user][path] = readReleasedCollection(t, n, user+calendarsDomain, path)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("calendars, domains and routes (-want +got):\n%s", diff)
	}
	checkReleasedPeople(t, n)
}

func readReleasedCollection(t *testing.T, n *Node, user, path string) releasedCollection {
	client := browse(t, n, "http")
	_, address := addr(t, n, "http")
	request := func(method, path, body string) []byte {
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.SetBasicAuth(user, "secret")
		r.Header.Set("Depth", "1")
		return []byte(client.do(r, nil).text)
	}
	var listing struct {
		Responses []struct {
			Href  string `xml:"href"`
			Name  string `xml:"propstat>prop>displayname"`
			Color string `xml:"propstat>prop>calendar-color"`
		} `xml:"response"`
	}
	const query = `<propfind xmlns="DAV:"><prop><displayname/><calendar-color xmlns="http://apple.com/ns/ical/"/></prop></propfind>`
	if err := xml.Unmarshal(request("PROPFIND", path, query), &listing); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	c := releasedCollection{Objects: make(map[string]string)}
	for _, r := range listing.Responses {
		if r.Href == path {
			c.Name = r.Name
			c.Color = r.Color
			continue
		}
		sum := sha256.Sum256(request(http.MethodGet, r.Href, ""))
		c.Objects[strings.TrimPrefix(r.Href, path)] = fmt.Sprintf("%.8x", sum)
	}
	return c
}
