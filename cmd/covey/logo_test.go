package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/service/brand/brandtest"
)

func TestLogoFlag(t *testing.T) {
	t.Parallel()
	data := serve(t)
	set := func(flags ...string) []string { return append([]string{"cluster", "set", "--data", data}, flags...) }
	write := func(content []byte) string {
		path := filepath.Join(t.TempDir(), "logo.png")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	logo := brandtest.PNG(300, 100)
	largest := append(logo, make([]byte, brand.MaxLogo-len(logo))...)
	wantText(t, ok(t, "", set("--brand-name", "Acme Mail", "--logo", write(largest))...), "Acme Mail", "PNG 300x100")
	wantText(t, fails(t, "", set("--brand-name", "Other", "--logo", write(append(largest, 0)))...), "larger than 45 KiB")
	wantText(t, fails(t, "", set("--logo", write([]byte("GIF89a")))...), "not a PNG")
	wantText(t, fails(t, "", set("--logo", "absent.png")...), "absent.png")
	wantText(t, ok(t, "", set("--json")...), "Acme Mail", brand.DataURL(largest))
	wantText(t, ok(t, "", set("--logo=", "--json")...), `"logo": ""`)
}
