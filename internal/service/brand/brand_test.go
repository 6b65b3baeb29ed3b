package brand

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/service/brand/brandtest"
)

func newStore(t *testing.T, level uint32) Store {
	dir, _ := directorytest.AtLevel(t, level)
	return Store{Directory: dir}
}

func fetch(s Store, url string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.ServeLogo(w, httptest.NewRequest(http.MethodGet, url, nil))
	return w
}

func TestNameAndHelpURL(t *testing.T) {
	s := newStore(t, directory.Level)
	if b := s.Get(); b != (Brand{}) || b.Title() != "Covey" {
		t.Errorf("a new cluster has %+v", b)
	}
	for name, valid := range map[string]bool{
		"Müller & Söhne": true, strings.Repeat("é", maxName): true, " padded ": true,
		strings.Repeat("x", maxName+1): false, "two\nlines": false, "\xff": false,
	} {
		err := s.SetName(t.Context(), name)
		if valid && (err != nil || s.Get().Title() != strings.TrimSpace(name)) || !valid && !errors.Is(err, covey.Invalid) {
			t.Errorf("name %q: got %v and %q", name, err, s.Name())
		}
	}
	for link, valid := range map[string]bool{
		"https://example.org/help?from=mail#password": true, "http://portal": true, "mailto:help@example.org": true, "": true,
		"javascript:alert(1)": false, "example.org/help": false, "//example.org": false, "https://": false, "mailto:": false,
		"https://ann:secret@example.org": false, "https://example.org/a b": false, "https://example.org/" + strings.Repeat("x", maxHelpURL): false,
	} {
		err := s.SetHelpURL(t.Context(), link)
		if valid && (err != nil || s.Get().HelpURL != link) || !valid && !errors.Is(err, covey.Invalid) {
			t.Errorf("URL %q: got %v and %q", link, err, s.HelpURL())
		}
	}
}

func TestLogoIsServed(t *testing.T) {
	s := newStore(t, directory.Level)
	largest := brandtest.PNG(maxLogoSide, maxLogoSide)
	largest = append(largest, make([]byte, MaxLogo-len(largest))...)
	previous := LogoPath
	for _, c := range []struct {
		file     []byte
		iconSize int
	}{{brandtest.PNG(400, 200), 0}, {brandtest.PNG(191, 191), 0}, {brandtest.PNG(192, 192), 192}, {largest, maxLogoSide}} {
		if err := s.SetLogo(t.Context(), DataURL(c.file)); err != nil {
			t.Fatal(err)
		}
		b := s.Get()
		if b.IconSize != c.iconSize || s.Logo() != DataURL(c.file) {
			t.Errorf("%s: got %+v", DescribeLogo(DataURL(c.file)), b)
		}
		w := fetch(s, b.LogoURL)
		if !bytes.Equal(w.Body.Bytes(), c.file) || w.Header().Get("Content-Type") != "image/png" || !strings.Contains(w.Header().Get("Cache-Control"), "immutable") {
			t.Errorf("%s: got %d bytes and %v", b.LogoURL, w.Body.Len(), w.Header())
		}
		if got := fetch(s, previous).Header().Get("Cache-Control"); got != "no-store" {
			t.Errorf("the new logo is cached under the previous URL: %s", got)
		}
		previous = b.LogoURL
	}
	if err := s.SetLogo(t.Context(), ""); err != nil || s.Get() != (Brand{}) || fetch(s, previous).Code != http.StatusNotFound {
		t.Errorf("after removing the logo: %v, %+v", err, s.Get())
	}
}

func TestInvalidLogos(t *testing.T) {
	s := newStore(t, directory.Level)
	file := brandtest.PNG(64, 64)
	for cause, dataURL := range map[string]string{
		"starts with data:": "logo.png",
		"in a URL":          dataURLPrefix + "%%%",
		"not a PNG":         DataURL([]byte("<svg/>")),
		"damaged":           DataURL(file[:len(file)-20]),
		"larger than 45":    DataURL(append(file, make([]byte, MaxLogo)...)),
		"1025x1":            DataURL(brandtest.PNG(maxLogoSide+1, 1)),
	} {
		if err := s.SetLogo(t.Context(), dataURL); !errors.Is(err, covey.Invalid) || !strings.Contains(covey.BoundOf(err, ""), cause) {
			t.Errorf("got %v, want %q", err, cause)
		}
	}
}

func TestBrandWaitsForItsLevel(t *testing.T) {
	s := newStore(t, directory.LevelHosting-1)
	if err := s.SetName(t.Context(), "Acme"); !errors.Is(err, covey.Unavailable) || s.Name() != "" {
		t.Errorf("got %v", err)
	}
}

func FuzzLogo(f *testing.F) {
	f.Add(DataURL(brandtest.PNG(2, 3)))
	f.Fuzz(func(t *testing.T, dataURL string) {
		file, size, err := parseLogo(dataURL)
		if err == nil && (len(file) > MaxLogo || max(size.Width, size.Height) > maxLogoSide) {
			t.Errorf("accepted %d bytes with %+v", len(file), size)
		}
		if text := DescribeLogo(dataURL); len(text) > 30 {
			t.Errorf("the description is %q", text)
		}
	})
}
