package webui

import (
	"bytes"
	"compress/gzip"
	_ "embed" // for go:embed
	"fmt"
	"hash/fnv"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

//go:embed base.css
var baseStyle []byte

//go:embed icon.svg
var siteIcon []byte

// AssetPath is the URL prefix of static files.
const AssetPath = "/static/"

// Assets are the static files of a site. They are safe for concurrent use.
type Assets struct{ files map[string]asset }

type asset struct {
	plain   []byte
	gzipped func() []byte // compresses on first use, which shortens a node's startup
	hash    string
}

// LoadAssets reads the files in a directory. It adds icon.svg, and prepends the base style sheet to
// style.css, so that a page needs only one.
func LoadAssets(fsys fs.FS, dir string) (*Assets, error) {
	entries, err := fs.ReadDir(fsys, dir)
	if err != nil {
		return nil, err
	}
	a := &Assets{files: map[string]asset{"icon.svg": newAsset(siteIcon)}}
	for _, e := range entries {
		b, err := fs.ReadFile(fsys, path.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		if e.Name() == "style.css" {
			b = slices.Concat(baseStyle, b)
		}
		a.files[e.Name()] = newAsset(b)
	}
	return a, nil
}

func compress(content []byte) []byte {
	var out bytes.Buffer
	z, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // the level is valid
	_, _ = z.Write(content)                                 // writing to a buffer cannot fail
	_ = z.Close()
	return out.Bytes()
}

func newAsset(content []byte) asset {
	gzipped := sync.OnceValue(func() []byte { return compress(content) })
	h := fnv.New64a()
	_, _ = h.Write(content) // never fails
	return asset{plain: content, gzipped: gzipped, hash: fmt.Sprintf("%x", h.Sum64())}
}

// URL returns the URL of a file. Its query string is a hash of the file's content.
func (a *Assets) URL(name string) string { return AssetPath + name + "?" + a.files[name].hash }

// Has reports whether the file name and hash in u match a file in this binary.
func (a *Assets) Has(u *url.URL) bool {
	f, ok := a.files[path.Base(u.Path)]
	return ok && f.hash == u.RawQuery
}

// ServeHTTP serves the file that the last element of the path names. The response is cacheable only
// if the URL has the right hash. Otherwise the browser would keep the wrong version after an upgrade.
func (a *Assets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := path.Base(r.URL.Path)
	f, ok := a.files[name]
	if !ok {
		http.NotFound(w, r)
		return
	}
	cacheControl := "no-store"
	if a.Has(r.URL) {
		cacheControl = "public, max-age=31536000, immutable"
	}
	w.Header().Set("Cache-Control", cacheControl)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Vary", "Accept-Encoding")
	content := f.plain
	if AcceptsGzip(r) {
		w.Header().Set("Content-Encoding", "gzip")
		content = f.gzipped()
	}
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// AcceptsGzip reports whether the response to r may be compressed.
func AcceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}
