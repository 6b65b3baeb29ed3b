package webmail

import (
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/recent"
)

// maxCachedZones limits the number of cached renderers. Each uses about 1 MB and takes a few
// milliseconds to create.
const maxCachedZones = 8

// A rendererCache holds a renderer for each recently used time zone. The zero value is usable.
type rendererCache struct {
	mu    sync.Mutex // guards cache
	cache *recent.Map[string, *renderer]
}

// renderer returns the renderer for the user's time zone, or for the server's if the user has not
// chosen one. This matters in browsers without JavaScript, which cannot convert times themselves.
func (v *request) renderer() *renderer {
	p := v.preferences()
	zone, err := p.Location()
	if zone == nil || err != nil { // an error means that the zone is no longer in the time zone database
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

// zone returns the time zone from the user's settings. If none is set, it returns the named zone,
// which the browser reported, and failing that the server's zone.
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
