package packages

import (
	"debug/elf"
	"debug/gosym"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// maxImageSize is explained under "Image size" in docs/contributing.md.
const maxImageSize = 85 << 20

// checkImageSize adds up the files that the Dockerfile copies, so it needs no Docker engine.
func checkImageSize(t *testing.T, dir string) {
	notices, err := os.Stat(filepath.Join(dir, "THIRD-PARTY-NOTICES"))
	if err != nil {
		t.Fatal(err)
	}
	const rootCertificates = 256 << 10
	size := rootCertificates + notices.Size()
	for _, name := range []string{"covey", "covey-deliver"} {
		size += programSize(t, filepath.Join(dir, name))
	}
	t.Logf("the image's files take %.1f MiB", float64(size)/(1<<20))
	if size > maxImageSize {
		t.Errorf("got %d bytes, want at most %d", size, maxImageSize)
	}
}

// programSize returns the size of a stripped program's sections, without the directories of its source
// files. Building with -trimpath would also remove the checkout's path, but compile every package again.
func programSize(t *testing.T, program string) int64 {
	t.Helper()
	f, err := elf.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var size int64
	for _, section := range f.Sections {
		if section.Type != elf.SHT_NOBITS {
			size += int64(section.FileSize)
		}
	}
	lines, err := f.Section(".gopclntab").Data()
	if err != nil {
		t.Fatal(err)
	}
	table, err := gosym.NewTable(nil, gosym.NewLineTable(lines, f.Section(".text").Addr))
	if err != nil {
		t.Fatal(err)
	}
	for source := range table.Files {
		size -= int64(len(path.Dir(source)))
	}
	return size
}

func TestProgramSizeIgnoresThePath(t *testing.T) {
	if os.Getenv("COVEY_SCENARIOS") == "" {
		t.Skip("run it with: make scenarios")
	}
	module := fstest.MapFS{
		"go.mod":  {Data: []byte("module m\ngo 1.26\n")},
		"main.go": {Data: []byte("package main; func main() {}")},
	}
	for i := range 100 {
		module[fmt.Sprintf("f%d.go", i)] = &fstest.MapFile{Data: []byte("package main; func init() { println() }")}
	}
	sizeIn := func(name string) int64 {
		dir := filepath.Join(t.TempDir(), name)
		if err := os.CopyFS(dir, module); err != nil {
			t.Fatal(err)
		}
		command(t, "env", "GOOS=linux", "go", "build", "-C", dir, "-trimpath=false", "-ldflags=-s -w")
		return programSize(t, filepath.Join(dir, "m"))
	}
	short := sizeIn("x")
	long := sizeIn(strings.Repeat("x", 200))
	const maxPadding = 64
	if short < 100<<10 || max(long-short, short-long) > maxPadding {
		t.Errorf("got %d bytes with a short path and %d with a long one, want the size of the Go runtime for both", short, long)
	}
}
