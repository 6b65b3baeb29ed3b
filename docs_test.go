package covey_test

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// TestDocsNameFilesThatExist checks every path mentioned in a document. A path is a word with a
// slash whose first element is a directory in the module root or next to the document.
func TestDocsNameFilesThatExist(t *testing.T) {
	paths := regexp.MustCompile(`[\w.*-]+(/[\w.*-]+)+`)
	found := 0
	eachFile(t, ".md", func(doc string) {
		text, err := os.ReadFile(doc)
		if err != nil {
			t.Fatal(err)
		}
		for n, line := range strings.Split(string(text), "\n") {
			for _, word := range paths.FindAllString(line, -1) {
				word = strings.TrimPrefix(strings.TrimRight(word, "."), "./")
				for _, from := range []string{"", filepath.Dir(doc)} {
					first, _, _ := strings.Cut(word, "/")
					if st, err := os.Stat(filepath.Join(from, first)); err != nil || !st.IsDir() || strings.Trim(first, ".") == "" {
						continue
					}
					if first == "dist" || strings.HasSuffix(word, ".secret") { // created by the reader
						continue
					}
					found++
					if is, err := filepath.Glob(filepath.Join(from, word)); err != nil || len(is) == 0 {
						t.Errorf("%s:%d: %s does not exist", doc, n+1, word)
					}
				}
			}
		}
	})
	if found < 100 {
		t.Errorf("found only %d paths in all documents, want at least 100", found)
	}
}

// TestDocsLinksResolve checks that every relative Markdown link points to an existing file, and
// that its #anchor, if any, matches a heading in that file.
func TestDocsLinksResolve(t *testing.T) {
	code := regexp.MustCompile("`[^`]*`")
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	found := 0
	eachFile(t, ".md", func(doc string) {
		for n, line := range proseLines(t, doc) {
			for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(line, ""), -1) {
				if strings.Contains(m[1], ":") { // an external URL
					continue
				}
				found++
				name, anchor, _ := strings.Cut(m[1], "#")
				target := doc
				if name != "" {
					target = filepath.Join(filepath.Dir(doc), name)
				}
				if _, err := os.Stat(target); err != nil {
					t.Errorf("%s:%d: broken link %s: %v", doc, n+1, m[1], err)
				} else if anchor != "" && !headingAnchors(t, target)[anchor] {
					t.Errorf("%s:%d: broken link %s: %s has no such heading", doc, n+1, m[1], target)
				}
			}
		}
	})
	if found < 100 {
		t.Errorf("found only %d links in all documents, want at least 100", found)
	}
}

// TestMessagesNamePagesThatExist checks the manual pages that any file names, as messages, comments,
// templates, alert rules and packaging do. A section that is named with a page, as an anchor or as a
// quoted heading before or after it, must exist too.
func TestMessagesNamePagesThatExist(t *testing.T) {
	mention := regexp.MustCompile(`(?:"([^"\n]+)" in )?\b(docs/[\w/-]+\.md)(?:#([\w-]+)|, "([A-Z][^"\n]+)")?`)
	pages, sections := 0, 0
	eachFile(t, "", func(path string) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if !utf8.Valid(text) { // an image, or a binary that was built from older code
			return
		}
		for line := range strings.Lines(string(text)) {
			if !strings.Contains(line, "docs/") { // much faster than the regular expression
				continue
			}
			for _, m := range mention.FindAllStringSubmatch(strings.ReplaceAll(line, `\"`, `"`), -1) {
				pages++
				page, section := m[2], cmp.Or(m[1], m[3], m[4])
				if _, err := os.Stat(page); err != nil {
					t.Errorf("%s names %s, which does not exist", path, page)
				} else if section != "" {
					sections++
					if !headingAnchors(t, page)[anchorOf(section)] {
						t.Errorf("%s names section %q of %s, which has no such heading", path, section, page)
					}
				}
			}
		}
	})
	if pages < 50 || sections < 15 {
		t.Errorf("found only %d pages and %d sections, want at least 50 and 15", pages, sections)
	}
}

// TestDocsIndexListsEveryPage keeps every page of the manual one click from its index.
func TestDocsIndexListsEveryPage(t *testing.T) {
	const indexPath = "docs/README.md"
	index := strings.Join(proseLines(t, indexPath), "\n")
	eachFile(t, ".md", func(doc string) {
		page, inManual := strings.CutPrefix(doc, "docs/")
		if !inManual || doc == indexPath || isPointerPage(t, doc) {
			return
		}
		if !strings.Contains(index, "]("+page+")") {
			t.Errorf("%s does not link to %s", indexPath, page)
		}
	})
}

// isPointerPage reports whether a file is a single line that says where its text has moved. Such
// a file exists because a released version prints its path.
func isPointerPage(t *testing.T, path string) bool {
	t.Helper()
	text := strings.TrimSpace(strings.Join(proseLines(t, path), "\n"))
	return strings.HasPrefix(text, "Moved to ") && !strings.Contains(text, "\n")
}

// TestArchitectureListsEveryPackage compares the map of packages with the tree. A row that names a
// missing directory is an error too, which TestDocsNameFilesThatExist sees only below the top level.
func TestArchitectureListsEveryPackage(t *testing.T) {
	const page = "docs/internals/architecture.md"
	_, tables, _ := strings.Cut(strings.Join(proseLines(t, page), "\n"), "\n## Packages\n")
	tables, _, _ = strings.Cut(tables, "\n## ")
	seen := make(map[string]bool)
	for _, cell := range regexp.MustCompile("(?m)^\\|[^|]+\\| `(.+?)` \\|").FindAllStringSubmatch(tables, -1) {
		for dir := range strings.SplitSeq(cell[1], "`, `") {
			if _, err := os.Stat(dir); err != nil {
				t.Errorf("%s lists %s, which does not exist", page, dir)
			} else if seen[dir] {
				t.Errorf("%s lists %s twice", page, dir)
			}
			seen[dir] = true
		}
	}
	for dir, height := range layers {
		top, _, _ := strings.Cut(dir, "/")
		if top == "internal" && height > 1 { // the row of internal covers only leaves
			top = filepath.Dir(dir)
		}
		if dir != "." && !seen[dir] && !seen[top] {
			t.Errorf("package %s needs a group under Packages in %s", dir, page)
		}
	}
}

// proseLines returns the lines of a Markdown file, with fenced code blocks blanked out.
func proseLines(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lines, fenced := strings.Split(string(text), "\n"), false
	for i, line := range lines {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			fenced = !fenced
		}
		if fenced {
			lines[i] = ""
		}
	}
	return lines
}

// headingAnchors returns the anchors that GitHub generates for the headings of a Markdown file.
// It omits the numbered anchors of repeated headings, which are too fragile to link to.
func headingAnchors(t *testing.T, path string) map[string]bool {
	t.Helper()
	anchors := make(map[string]bool)
	for _, line := range proseLines(t, path) {
		if strings.HasPrefix(line, "#") {
			anchors[anchorOf(strings.TrimLeft(line, "#"))] = true
		}
	}
	return anchors
}

// anchorOf returns the anchor that GitHub generates for a heading.
func anchorOf(heading string) string {
	return strings.Map(func(c rune) rune {
		switch {
		case c == ' ':
			return '-'
		case c == '-' || c == '_' || unicode.IsLetter(c) || unicode.IsDigit(c):
			return unicode.ToLower(c)
		}
		return -1
	}, strings.TrimSpace(heading))
}
