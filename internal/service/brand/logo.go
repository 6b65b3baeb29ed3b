package brand

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
)

// LogoPath is where web servers mount Store.ServeLogo.
const LogoPath = "/logo.png"

// MaxLogo is the size limit of a logo in bytes. In base64, it fits in directory.MaxText.
const MaxLogo = 45 << 10

const (
	maxLogoSide = 1024 // pixels; limits the memory for decoding
	minIconSide = 192  // browsers need this size to install an app

	dataURLPrefix = "data:image/png;base64,"
)

// DataURL returns the form in which requests carry a logo.
func DataURL(file []byte) string { return dataURLPrefix + base64.StdEncoding.EncodeToString(file) }

// A storedLogo is stored as its fields, separated by spaces, so that a page need not decode the image.
type storedLogo struct {
	digest   string
	iconSize int // see Brand.IconSize
	base64   string
}

func (l storedLogo) encode() string { return fmt.Sprintf("%s %d %s", l.digest, l.iconSize, l.base64) }

func decodeStoredLogo(text string) (storedLogo, bool) {
	digest, rest, _ := strings.Cut(text, " ")
	size, content, ok := strings.Cut(rest, " ")
	iconSize, err := strconv.Atoi(size)
	return storedLogo{digest: digest, iconSize: iconSize, base64: content}, ok && err == nil
}

// Logo returns the logo as a data URL, or "" if there is none.
func (s Store) Logo() string {
	logo, ok := decodeStoredLogo(s.text(textLogo))
	if !ok {
		return ""
	}
	return dataURLPrefix + logo.base64
}

// SetLogo sets Logo.
func (s Store) SetLogo(ctx context.Context, dataURL string) error {
	if dataURL == "" {
		return s.setText(ctx, textLogo, "")
	}
	file, size, err := parseLogo(dataURL)
	if err != nil {
		return err
	}
	if _, err := png.Decode(bytes.NewReader(file)); err != nil {
		return invalidLogo("the logo is a damaged PNG file")
	}
	logo := storedLogo{digest: digestOf(file), base64: base64.StdEncoding.EncodeToString(file)}
	if size.Width == size.Height && size.Width >= minIconSide {
		logo.iconSize = size.Width
	}
	return s.setText(ctx, textLogo, logo.encode())
}

// DescribeLogo returns a short text that differs between logos, such as "PNG 192x192 5f3a09c1".
func DescribeLogo(dataURL string) string {
	if dataURL == "" {
		return ""
	}
	file, size, err := parseLogo(dataURL)
	if err != nil {
		return "invalid image"
	}
	return fmt.Sprintf("PNG %dx%d %.8s", size.Width, size.Height, digestOf(file))
}

// parseLogo returns the file in a data URL. It reads only the image's header.
func parseLogo(dataURL string) ([]byte, image.Config, error) {
	content, ok := strings.CutPrefix(dataURL, dataURLPrefix)
	file, err := base64.StdEncoding.DecodeString(content)
	if !ok || err != nil {
		return nil, image.Config{}, invalidLogo("the logo must be a PNG file, in a URL that starts with %s", dataURLPrefix)
	}
	if len(file) > MaxLogo {
		return nil, image.Config{}, invalidLogo("the logo is larger than %d KiB", MaxLogo>>10)
	}
	size, err := png.DecodeConfig(bytes.NewReader(file))
	if err != nil {
		return nil, size, invalidLogo("the logo is not a PNG file")
	}
	if size.Width > maxLogoSide || size.Height > maxLogoSide {
		return nil, size, invalidLogo("the logo has %dx%d pixels, and the limit is %d on each side", size.Width, size.Height, maxLogoSide)
	}
	return file, size, nil
}

func invalidLogo(format string, args ...any) error {
	return covey.Errorf(covey.Invalid, "%w", covey.Boundf(format, args...))
}

func digestOf(file []byte) string {
	sum := sha256.Sum256(file)
	return hex.EncodeToString(sum[:8])
}

// ServeLogo serves the logo. It needs no login, because the login page shows it.
func (s Store) ServeLogo(w http.ResponseWriter, r *http.Request) {
	logo, ok := decodeStoredLogo(s.text(textLogo))
	file, err := base64.StdEncoding.DecodeString(logo.base64)
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	if !ok || err != nil {
		http.NotFound(w, r)
		return
	}
	if r.URL.Query().Get("v") == logo.digest { // a node that lags behind may have another logo
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	h.Set("Content-Type", "image/png")
	h.Set("X-Content-Type-Options", "nosniff")
	_, _ = w.Write(file) // the browser may have disconnected
}
