package covey_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestDocsStayShort keeps the manual short enough to read. A new feature extends the page of its
// subject, or gets a page of its own.
func TestDocsStayShort(t *testing.T) {
	t.Parallel()
	var designs []string
	eachFile(t, "DESIGN.md", func(path string) { designs = append(designs, path) })
	written := slices.DeleteFunc(manualPages(t), isGeneratedPage)
	for _, size := range []struct {
		name       string
		got, limit int
	}{
		{"words in the manual", countWords(t, written), 101_000},
		{"words for the operator of one server", countWords(t, oneServerPages(t)), 27_300},
		{"words in DESIGN.md files", countWords(t, designs), 49_400},
	} {
		t.Logf("%d %s", size.got, size.name)
		if size.got == 0 || size.got > size.limit {
			t.Errorf("got %d %s, want 1 to %d", size.got, size.name, size.limit)
		}
	}
}

func TestGuidesStayShort(t *testing.T) {
	t.Parallel()
	const maxWords = 5500
	for _, page := range manualPages(t) {
		if !strings.HasPrefix(page, "docs/guides/") {
			continue
		}
		if got := countWords(t, []string{page}); got > maxWords {
			t.Errorf("%s has %d words, want at most %d; move a subject to a page of its own", page, got, maxWords)
		}
	}
}

// isGeneratedPage reports whether a page is generated from the code. Its words do not count, because
// a new flag should not displace prose.
func isGeneratedPage(path string) bool {
	return slices.Contains([]string{
		"docs/reference/commands.md",
		"docs/reference/configuration.md",
		"docs/reference/settings.md",
	}, path)
}

// manualPages returns the paths of the manual's pages, without those that only point to another.
func manualPages(t *testing.T) []string {
	t.Helper()
	var pages []string
	eachFile(t, ".md", func(path string) {
		if strings.HasPrefix(path, "docs/") && !isPointerPage(t, path) {
			pages = append(pages, path)
		}
	})
	return pages
}

// oneServerPages returns the index and the pages that it tells the operator of one server to read.
func oneServerPages(t *testing.T) []string {
	t.Helper()
	const index, heading = "docs/README.md", "## Run one server"
	_, section, _ := strings.Cut(readPage(t, index), "\n"+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	pages := []string{index}
	for _, link := range regexp.MustCompile(`\]\(([^)#]+\.md)`).FindAllStringSubmatch(section, -1) {
		pages = append(pages, "docs/"+link[1])
	}
	if len(pages) == 1 {
		t.Fatalf("%s lists no pages under %q", index, heading)
	}
	slices.Sort(pages)
	return slices.Compact(pages)
}

// countWords counts as wc -w does.
func countWords(t *testing.T, paths []string) int {
	t.Helper()
	words := 0
	for _, path := range paths {
		words += len(strings.Fields(readPage(t, path)))
	}
	return words
}

func readPage(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
