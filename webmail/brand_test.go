package webmail

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/service/brand/brandtest"
)

func TestBrand(t *testing.T) {
	s := editSite{site: newSite(t)}
	s.shows("/", "· Covey</title>", "icon.svg", "-logo.png", "->Help<")
	store, logo := brand.Store{Directory: s.cfg.Directory}, brandtest.PNG(256, 256)
	s.succeeds(store.SetName(t.Context(), "A&B <Mail>"))
	s.succeeds(store.SetHelpURL(t.Context(), "https://portal.example/help?a=1&b=2"))
	s.succeeds(store.SetLogo(t.Context(), brand.DataURL(logo)))
	logoURL := store.Get().LogoURL
	const name, link = "A&amp;B &lt;Mail&gt;", `href="https://portal.example/help?a=1&amp;b=2"`
	s.shows("/", "· "+name+"</title>", name+"</span></a>", link, `src="`+logoURL+`"`, "-icon.svg", "-Covey<")

	s.cookie = &http.Cookie{Name: "none"}
	s.shows("/login", name+"</h1>", link, `src="`+logoURL+`"`, "-Covey")
	if got := s.do(logoURL, nil).Body.Bytes(); !bytes.Equal(got, logo) {
		t.Errorf("without a login, the logo is %.40q", got)
	}
	var m manifest
	s.succeeds(json.Unmarshal(s.do(manifestPath, nil).Body.Bytes(), &m))
	if m.Name != "A&B <Mail>" || m.ShortName != m.Name || !slices.Equal(m.Icons, []manifestIcon{{logoURL, "256x256", "image/png", "any"}}) {
		t.Errorf("the manifest is %+v", m)
	}

	s.succeeds(store.SetLogo(t.Context(), brand.DataURL(brandtest.PNG(300, 100))))
	s.shows("/login", "icon.svg", `src="`+store.Get().LogoURL+`"`)
}
