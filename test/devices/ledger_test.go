package devices

import (
	"testing"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

func TestViolations(t *testing.T) {
	list := func(c *Collection, etag string) { c.sawListing(c.states(), davclient.Listing{"a": etag}) }
	for _, tt := range []struct {
		name string
		do   func(*Collection, *object)
		want Violation
	}{
		{"current listing", func(c *Collection, _ *object) { list(c, "new") }, ""},
		{"stale listing", func(c *Collection, _ *object) { list(c, "old") }, Lost},
		{"short listing", func(c *Collection, _ *object) { c.sawListing(c.states(), nil) }, Lost},
		{"slow response", func(c *Collection, o *object) { c.sawVersion(o, state{}, "w1.") }, ""},
		{"lost update", func(c *Collection, o *object) { c.sawVersion(o, state{}, "w1.w3.") }, Lost},
		{"outage", func(c *Collection, _ *object) { _ = c.checkError(&davclient.StatusError{Status: 503}) }, ""},
		{"password rejected", func(c *Collection, _ *object) { _ = c.checkError(&davclient.StatusError{Status: 401}) }, Untruthful},
		{"undone deletion", func(c *Collection, o *object) {
			o.deleting = true
			c.sawListing(c.states(), nil)
			list(c, "new")
		}, Resurrected},
		{"takeover", func(c *Collection, _ *object) {
			c.RollBack()
			list(c, "old")
		}, ""},
		{"takeover in sync", func(c *Collection, _ *object) {
			c.Checkpoint()
			c.RollBack()
			list(c, "old")
		}, Lost},
		{"incomplete rejoin", func(c *Collection, _ *object) {
			c.RollBack()
			c.Merged()
			list(c, "old")
		}, Lost},
	} {
		var got Violation
		o := &object{name: "a", state: state{version: "w1.w2."}, etags: map[string]version{"old": "w1.", "new": "w1.w2."}}
		tt.do(&Collection{objects: map[string]*object{"a": o}, report: func(v Violation, _ string) { got = v }}, o)
		if got != tt.want {
			t.Errorf("%s: got violation %q, want %q", tt.name, got, tt.want)
		}
	}
}
