package webmail

import (
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/recent"
)

// maxCachedZones bounds how many time zones have looks at a time. Those of one are about 1 MB; to make them takes
// some milliseconds.
const maxCachedZones = 8

// rendererCache have looks for the time zones that users have chosen. The zero value is empty.
type rendererCache struct {
	mu    sync.Mutex // guards looks
	cache *recent.Map[string, *renderer]
}

// renderer returns what makes pages for the user: with times of the zone that was chosen, for
// browsers without scripts, else of the server's.
func (v *request) renderer() *renderer {
	p := v.preferences()
	zone, err := p.Location()
	if zone == nil || err != nil { // one that this program does not know any more
		return v.s.renderer
	}
	z := &v.s.zoneRenderers
	z.mu.Lock()
	defer z.mu.Unlock()
	if z.cache == nil {
		z.cache = recent.New[string, *renderer](maxCachedZones)
	}
	l, ok := z.cache.Load(p.Zone)
	if !ok {
		if l, err = newRenderer(zone, v.s.cfg.Now); err != nil {
			return v.s.renderer
		}
		z.cache.Store(p.Zone, l)
	}
	return l
}

// zone returns the reader's time zone: the one that was chosen, or that a script told, or that of
// the server.
func (v *request) zone(name string) *time.Location {
	p := v.preferences()
	if zone, err := p.Location(); zone != nil && err == nil {
		return zone
	}
	if name != "" && len(name) < 100 {
		if zone, err := time.LoadLocation(name); err == nil {
			return zone
		}
	}
	return v.s.cfg.Zone
}
