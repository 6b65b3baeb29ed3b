package dnscheck

import (
	"fmt"
	"testing"

	"github.com/covey-mail/covey/autoconfig"
)

func TestDAVServices(t *testing.T) {
	var nodes []Endpoint
	for host, port := range map[string]int{"a.test": 443, "b.test": 443, "c.test": 0} {
		nodes = append(nodes, Endpoint{Settings: autoconfig.Settings{Host: host, Ports: autoconfig.Ports{HTTPS: port}}})
	}
	for _, tt := range []struct {
		dav          autoconfig.DAV
		shared, want string
	}{
		{autoconfig.DAV{}, "", "[]"},
		{autoconfig.DAV{Calendars: true}, "", "[{caldavs 0 [{a.test 443} {b.test 443}]}]"},
		{autoconfig.DAV{Contacts: true}, "all.test", "[{carddavs 0 [{all.test 443}]}]"},
		{autoconfig.DAV{Contacts: true, Origin: "https://Web.test:8443"}, "all.test", "[{carddavs 0 [{web.test 8443}]}]"},
		{autoconfig.DAV{Contacts: true, Origin: "https://192.0.2.1"}, "", "[]"},
	} {
		if got := fmt.Sprint(davServices(tt.dav, nodes, tt.shared)); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
