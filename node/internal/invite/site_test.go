package invite

import (
	"testing"

	"github.com/covey-mail/covey/autoconfig"
)

func TestSiteOf(t *testing.T) {
	node := func(host string, https, http int) autoconfig.Settings {
		return autoconfig.Settings{Host: host, Ports: autoconfig.Ports{HTTPS: https, HTTP: http}}
	}
	type nodes = []autoconfig.Settings
	for _, tt := range []struct {
		nodes  nodes
		client string
		want   site
	}{
		{nodes{node("a.example", 443, 80)}, "", site{url: "https://a.example"}},
		{nodes{node("a.example", 8443, 0)}, "mail.example", site{url: "https://mail.example:8443"}},
		{nodes{node("a.example", 0, 80), {}, node("b.example", 443, 0)}, "", site{url: "https://b.example"}},
		{nodes{node("a.example", 0, 8080)}, "mail.example", site{"http://localhost:8080", true}},
		{nodes{node("a.example", 0, 0), node("b.example", 0, 80)}, "", site{}},
	} {
		if got, err := siteOf(tt.nodes, tt.client); got != tt.want || (err != nil) != (tt.want == site{}) {
			t.Errorf("%+v: %+v, %v; want %+v", tt.nodes, got, err, tt.want)
		}
	}
}
