package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
)

// Commands and flags of covey that a document names are there.
func TestDocsNameCommandsThatExist(t *testing.T) {
	t.Parallel()
	parser, err := kong.New(newCommands())
	if err != nil {
		t.Fatal(err)
	}
	describeDeliver(parser.Model)
	var files []string
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "deploy/*.*", "deploy/kubernetes/*", "deploy/helm/covey/*", "deploy/helm/covey/templates/*", "deploy/systemd/*", "Dockerfile"} {
		list, err := filepath.Glob(filepath.Join("../..", pattern))
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, list...)
	}
	found := 0
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil { // a folder
			continue
		}
		for n, line := range strings.Split(string(text), "\n") {
			for _, words := range commandsIn(line) {
				found++
				if wrong := unknownWord(parser.Model.Node, words); wrong != "" {
					t.Errorf("%s:%d: covey %s: there is no %s", name, n+1, strings.Join(words, " "), wrong)
				}
			}
		}
	}
	if found < 150 {
		t.Errorf("%d commands in all documents: where are the others?", found)
	}
}

// commandsIn returns the command lines of covey in a line of a document, each without that
// word: those that are set as code, or are the line.
func commandsIn(line string) (list [][]string) {
	begin := regexp.MustCompile("(?:^|[`$;&(] ?|sudo |\\./|/|[A-Z_]+=\\S+ |# +)covey ([a-z-][^`#;&|)]*)")
	for _, m := range begin.FindAllStringSubmatch(line, -1) {
		list = append(list, strings.Fields(m[1]))
	}
	return list
}

// unknownWord returns the first command or flag that the program does not have, empty if all
// are there.
func unknownWord(node *kong.Node, words []string) string {
	words, _ = helpRequest(words)
	for _, w := range words {
		name, ok := strings.CutPrefix(strings.Trim(w, ",.:[]"), "--")
		if !ok {
			if next, _ := findCommand(node, []string{w}); next != node {
				node = next
			} else if len(node.Children) > 0 && regexp.MustCompile(`^[a-z]+$`).MatchString(w) {
				return "command " + w
			}
			continue
		}
		if name, _, _ = strings.Cut(name, "="); findFlag(node, name) == nil && name != "" && name != "help" {
			return "--" + name
		}
	}
	return ""
}
