package devices

import (
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

// A version lists the writes that made an object, each ending with a dot. Every write extends the
// version that it is conditional on, so if neither of two versions extends the other, an update was lost.
type version string

func (v version) extends(earlier version) bool { return strings.HasPrefix(string(v), string(earlier)) }

func (v version) writes() int { return strings.Count(string(v), ".") }

// A state is the most recent thing that any device has been told about an object.
type state struct {
	version version // empty until the object is known to have existed
	gone    bool
}

// An object is an event or contact. Its name is never reused.
type object struct {
	state
	name     string
	etags    map[string]version
	settled  time.Time // from then on, the request that created it can no longer take effect
	deleting bool      // a deletion has been requested

	synced state   // see Collection.Checkpoint
	owed   version // see Collection.RollBack
}

// states returns what a request that starts now must at least see.
func (c *Collection) states() map[string]state {
	c.mu.Lock()
	defer c.mu.Unlock()
	states := make(map[string]state)
	for name, o := range c.objects {
		states[name] = o.state
	}
	return states
}

// sawVersion checks and records a version that was read or acknowledged. The caller holds c.mu.
func (c *Collection) sawVersion(o *object, before state, v version) {
	switch {
	case before.gone:
		c.violate(Resurrected, "%s is back after its deletion", o.name)
	case !v.extends(before.version):
		c.violate(Lost, "%s has the writes %s, but had %s before", o.name, v, before.version)
	case v.extends(o.version):
	case o.version.extends(v): // another device has been faster
		return
	default:
		c.violate(Lost, "one device overwrote another in %s: it has had the writes %s and %s", o.name, o.version, v)
	}
	o.version = v
}

// sawAbsent checks and records that an object was not there. The caller holds c.mu.
func (c *Collection) sawAbsent(o *object, before state) {
	if before.version == "" || before.gone {
		return
	}
	if !o.deleting {
		c.violate(Lost, "%s is missing, but had the writes %s", o.name, before.version)
	}
	o.gone = true
}

// sawListing checks a listing against the states from before its request.
func (c *Collection) sawListing(before map[string]state, list davclient.Listing) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, etag := range list {
		o := c.objects[name]
		if o == nil || before[name].gone {
			c.violate(Resurrected, "%s is listed after its deletion", name)
		} else if v, ok := o.etags[etag]; ok {
			c.sawVersion(o, before[name], v)
		}
	}
	for name, was := range before {
		if _, ok := list[name]; !ok {
			c.sawAbsent(c.objects[name], was)
		}
	}
}
