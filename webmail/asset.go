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

// assetPath is where pages have their files, each with the sum of what is in it as query. A program that
// does not know this path, or the sum, asks the node that has the mail, and has made the page. So a page
// has its own files also while a cluster is being upgraded.
const assetPath = "/static/"

func (s *Server) serveAsset(w http.ResponseWriter, r *http.Request) {
	if httpd.HasSessionCookie(r) && !s.renderer.hasAsset(r.URL) {
		s.http.Forward(w, r)
		return
	}
	s.serveLocalAsset(w, r)
}

// serveLocalAsset answers with a file of this program. Browsers may keep it under its own sum alone: what they
// have under another would last longer than the upgrade.
func (s *Server) serveLocalAsset(w http.ResponseWriter, r *http.Request) {
	keep := "no-store"
	if s.renderer.hasAsset(r.URL) {
		keep = "public, max-age=31536000, immutable"
	}
	w.Header().Set("Cache-Control", keep)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Vary", "Accept-Encoding")
	name := path.Base(r.URL.Path)
	if small, ok := s.gzippedAssets[name]; ok && acceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(small))
		return
	}
	http.ServeFileFS(w, r, assets, "assets/"+name)
}

func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

// gzipAssets returns the files of pages as most browsers get them, by their names: compressed, once and well.
func gzipAssets() (map[string][]byte, error) {
	packed := make(map[string][]byte)
	list, err := fs.Glob(assets, "assets/*")
	for _, file := range list {
		b, rerr := assets.ReadFile(file)
		if rerr != nil {
			return nil, rerr
		}
		var out bytes.Buffer
		z, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // a level that there is
		_, _ = z.Write(b)                                       // into memory, as Close does
		_ = z.Close()
		packed[path.Base(file)] = out.Bytes()
	}
	return packed, err
}

// hasAsset reports whether a URL names a file with what this program has in it.
func (l *renderer) hasAsset(u *url.URL) bool {
	sum, ok := l.assetHashes[path.Base(u.Path)]
	return ok && sum == u.RawQuery
}
