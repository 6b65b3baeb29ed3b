package webmail

import (
	"encoding/json"
	"fmt"
	"net/http"
)

// manifestPath is the URL of the web app manifest. It has no content hash, because browsers check it
// for updates to an installed app.
const manifestPath = "/manifest.webmanifest"

// A manifest lets browsers install webmail as an app (https://www.w3.org/TR/appmanifest/).
type manifest struct {
	ID         string         `json:"id"`
	Name       string         `json:"name"`
	ShortName  string         `json:"short_name"`
	StartURL   string         `json:"start_url"`
	Scope      string         `json:"scope"`
	Display    string         `json:"display"`
	Theme      string         `json:"theme_color"`
	Background string         `json:"background_color"`
	Icons      []manifestIcon `json:"icons"`
}

type manifestIcon struct {
	URL     string `json:"src"`
	Sizes   string `json:"sizes"`
	Type    string `json:"type"`
	Purpose string `json:"purpose"`
}

// serveManifest needs no login, because browsers fetch a manifest without cookies.
func (s *Server) serveManifest(w http.ResponseWriter, _ *http.Request) {
	const deskColor = "#f5f7f6" // --desk in the style sheet
	url := s.renderer.assets.URL
	h := w.Header()
	h.Set("Content-Type", "application/manifest+json")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "public, max-age=86400")
	m := manifest{
		ID: "/", Name: "Covey Mail", ShortName: "Covey", StartURL: "/", Scope: "/", Display: "standalone", Theme: deskColor, Background: deskColor,
		Icons: []manifestIcon{
			{url("icon-192.png"), "192x192", "image/png", "any"},
			{url("icon-512.png"), "512x512", "image/png", "any"},
			{url("icon-maskable.png"), "512x512", "image/png", "maskable"},
		},
	}
	b := s.renderer.brand.Get()
	if b.Name != "" {
		m.Name, m.ShortName = b.Name, b.Name
	}
	if b.IconSize > 0 {
		m.Icons = []manifestIcon{{b.LogoURL, fmt.Sprintf("%dx%[1]d", b.IconSize), "image/png", "any"}}
	}
	_ = json.NewEncoder(w).Encode(m) // the browser may have disconnected
}
