package main

import (
	"maps"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// writeProgram creates a program that links the module example.org/lib, on arm64 only.
func writeProgram(t *testing.T, extra map[string]string) string {
	t.Helper()
	files := map[string]string{
		"go.mod":            "module example.org/app\ngo 1.26\nrequire example.org/lib v1.2.3\nreplace example.org/lib => ./lib\n",
		"main.go":           "package main\nimport \"embed\"\n//go:embed font/a.woff\nvar font embed.FS\n",
		"main_arm64.go":     "package main\nimport _ \"example.org/lib/a/b\"\n",
		"font/a.woff":       "",
		"lib/go.mod":        "module example.org/lib\n",
		"lib/a/b/b.go":      "package b\n",
		"lib/a/LICENSE.txt": "nested license",
		"lib/NOTICE":        "module notice",
	}
	maps.Copy(files, extra)
	tree := make(fstest.MapFS)
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestNoticesCoverWhatIsLinked(t *testing.T) {
	dir := writeProgram(t, map[string]string{
		"LICENSE":            "our own terms",
		"font/LICENSE":       "font license",
		"lib/COPYING":        "module license",
		"lib/unused/LICENSE": "unused license",
		"lib/a/b/license.go": "package b // Go code",
	})
	got, err := generate(dir, []string{"."})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"example.org/lib@v1.2.3", "module license", "module notice", "nested license", "font license", "The Go Authors"} {
		if !strings.Contains(got, want) {
			t.Errorf("the notices lack %q", want)
		}
	}
	for _, unwanted := range []string{"our own terms", "unused license", "// Go code", dir} {
		if strings.Contains(got, unwanted) {
			t.Errorf("the notices contain %q", unwanted)
		}
	}
}

func TestModuleWithoutLicenseIsAnError(t *testing.T) {
	for name, files := range map[string]map[string]string{"missing": nil, "empty": {"lib/LICENSE": "\n"}} {
		_, err := generate(writeProgram(t, files), []string{"."})
		if err == nil || !strings.Contains(err.Error(), "example.org/lib@v1.2.3 has no license") {
			t.Errorf("%s license: got %v, want an error that names the module", name, err)
		}
	}
}
