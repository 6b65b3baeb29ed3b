package webmail

import (
	"bytes"
	"compress/gzip"
	"embed"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/covey-mail/covey/httpd"
)

//go:embed assets
var assets embed.FS

// assetPath is the URL prefix of static files. The query string of each URL is a hash of the file's
// content. A node that does not recognize the hash forwards the request to the user's leader node,
// which rendered the page. This way a page gets matching files even during a rolling upgrade.
const assetPath = "/static/"

func (s *Server) serveAsset(w http.ResponseWriter, r *http.Request) {
	if httpd.HasSessionCookie(r) && !s.renderer.hasAsset(r.URL) {
		s.http.Forward(w, r)
		return
	}
	s.serveLocalAsset(w, r)
}

// serveLocalAsset serves a static file from this binary. The response is cacheable only if the URL
// has the right hash. Otherwise the browser would keep the wrong version after the upgrade.
func (s *Server) serveLocalAsset(w http.ResponseWriter, r *http.Request) {
	cacheControl := "no-store"
	if s.renderer.hasAsset(r.URL) {
		cacheControl = "public, max-age=31536000, immutable"
	}
	w.Header().Set("Cache-Control", cacheControl)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Vary", "Accept-Encoding")
	name := path.Base(r.URL.Path)
	if gzipped, ok := s.gzippedAssets[name]; ok && acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(gzipped))
		return
	}
	http.ServeFileFS(w, r, assets, "assets/"+name)
}

func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

// gzipAssets returns the static files by name, compressed at the highest level.
func gzipAssets() (map[string][]byte, error) {
	gzipped := make(map[string][]byte)
	list, err := fs.Glob(assets, "assets/*")
	for _, file := range list {
		b, rerr := assets.ReadFile(file)
		if rerr != nil {
			return nil, rerr
		}
		var out bytes.Buffer
		z, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // the level is valid
		_, _ = z.Write(b)                                       // writing to a buffer cannot fail
		_ = z.Close()
		gzipped[path.Base(file)] = out.Bytes()
	}
	return gzipped, err
}

// hasAsset reports whether the file name and hash in u match a file in this binary.
func (rd *renderer) hasAsset(u *url.URL) bool {
	hash, ok := rd.assetHashes[path.Base(u.Path)]
	return ok && hash == u.RawQuery
}
