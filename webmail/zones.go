package webmail

import (
	"cmp"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/recent"
)

// maxCachedRenderers limits the memory for templates. A renderer uses about 1 MB once it has shown all pages.
const maxCachedRenderers = 16

// A rendererCache holds a renderer for each recently used time zone and language. The zero value is usable.
type rendererCache struct {
	mu    sync.Mutex // guards cache
	cache *recent.Map[string, *renderer]
}

// renderer returns the renderer for the user's time zone, or for the server's if the user has not
// chosen one. This matters in browsers without JavaScript, which cannot convert times themselves.
func (v *request) renderer() *renderer {
	zone, _ := v.preferences().Location() // nil if the zone is no longer in the time zone database
	return v.s.rendererFor(zone, v.lang)
}

// rendererFor returns the renderer for a language. A nil zone means the server's.
func (s *Server) rendererFor(zone *time.Location, lang *i18n.Language) *renderer {
	if zone == nil && lang == nil {
		return s.renderer
	}
	zone = cmp.Or(zone, s.renderer.zone)
	key := lang.Tag() + " " + zone.String()
	c := &s.renderers
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cache == nil {
		c.cache = recent.New[string, *renderer](maxCachedRenderers)
	}
	rd, ok := c.cache.Load(key)
	if !ok {
		rd = s.renderer.variant(zone, lang)
		c.cache.Store(key, rd)
	}
	return rd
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
