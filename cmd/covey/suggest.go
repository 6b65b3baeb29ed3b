package main

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// synonyms maps command names used by other tools to covey's.
var synonyms = map[string]string{
	"create": "add", "new": "add", "delete": "remove", "del": "remove", "rm": "remove", "ls": "list", "info": "show",
	"edit": "set", "change": "set", "modify": "set", "update": "set", "flush": "retry", "password": "passwd", "start": "serve", "run": "serve",
	"users": "user", "account": "user", "accounts": "user", "domains": "domain", "aliases": "alias", "nodes": "node", "rules": "rule",
}

// hints maps commands that users may try, but that do not exist, to advice on what to do instead.
var hints = map[string]string{
	"user disable": "use covey user set ADDRESS --disable",
	"user enable":  "use covey user set ADDRESS --enable",
	"user find":    "use covey user list --search TEXT",
	"user search":  "use covey user list --search TEXT",
	"cluster join": "run covey serve --join HOST:PORT on the new node",
	"node add":     "run covey serve --join HOST:PORT on the new node",
	"hold":         "use covey sending hold ADDRESS, or covey queue hold",
	"stop":         "use systemctl stop covey, or press Ctrl-C in the node's terminal",
	"restart":      "use systemctl restart covey",
	"log":          "see journalctl -u covey, or the standard error of covey serve",
	"logs":         "see journalctl -u covey, or the standard error of covey serve",
	"erase":        "purge the mail, and then run covey compact --erase",
	"vacuum":       "use covey compact, with --erase to rewrite the databases too",
	"spam allow":   "use covey junk allow",
	"spam block":   "use covey junk block",
	"spam remove":  "use covey junk remove",
	"spam list":    "use covey junk list",
	"spam filing":  "use covey junk filing",
	"junk status":  "use covey spam status",
	"junk train":   "use covey spam train",
	"junk reset":   "use covey spam reset",
}

// Patterns of the parser errors that the explain function rewrites.
var (
	missingValue       = regexp.MustCompile(`^(--\S+): expected .* value but got "EOL" \(<EOL>\)$`)
	badNumber          = regexp.MustCompile(`^(--\S+): expected a valid \d+ bit int but got (.*)$`)
	unexpectedArgument = regexp.MustCompile(`^unexpected argument ([^\s,]+)`)
	unknownFlag        = regexp.MustCompile(`^unknown flag (--?[\w-]+)`)
	helpSuggestion     = `, did you mean "-h"?`
)

// explain describes a command line error, with a suggestion if it can guess what was intended.
func explain(err error, args []string) string {
	text := err.Error()
	if m := missingValue.FindStringSubmatch(text); m != nil {
		return m[1] + " requires a value"
	}
	if m := badNumber.FindStringSubmatch(text); m != nil {
		return m[1] + " requires an integer, got " + m[2]
	}
	text = strings.TrimSuffix(text, helpSuggestion)
	var parse *kong.ParseError
	if !errors.As(err, &parse) || parse.Context == nil || parse.Context.Model == nil {
		return text
	}
	path := strings.TrimSpace(commandOf(err))
	node := parse.Context.Selected()
	if m := unknownFlag.FindStringSubmatch(text); m != nil && strings.HasPrefix(m[1], "--pass") && (path == "user add" || path == "user set" || path == "passwd") {
		return text + ": " + passwordHint
	}
	if m := unknownFlag.FindStringSubmatch(text); m != nil && !strings.HasPrefix(m[1], "--") && (path == "mail search" || path == "mail remove") {
		return m[0] + ": if a search term starts with a hyphen, put the whole query last, after --"
	}
	m := unexpectedArgument.FindStringSubmatch(text)
	switch {
	case m == nil:
		return text
	case node != nil && (path == "user add" || path == "passwd"):
		return m[0] + ": " + passwordHint
	case path == "restore":
		return m[0] + ": specify an account with --account ADDRESS, and the backup with --from DEST"
	}
	if hint := hints[strings.TrimSpace(path+" "+m[1])]; hint != "" {
		return m[0] + ": " + hint
	}
	all := kong.Must(newCommands()) // see withoutOtherCommands
	if suggestion := suggest(all.Model.Node, path, m[1], args); suggestion != "" {
		return m[0] + ": did you mean " + suggestion + "?"
	}
	return text
}

const passwordHint = "enter the password at the prompt or on standard input; other users could see it on the command line"

// suggest returns the command that the user probably intended by typing the unknown word after the
// commands in path. It returns "" if it has no suggestion.
func suggest(root *kong.Node, path, word string, args []string) string {
	at, _ := findCommand(root, strings.Fields(path))
	if c := child(at, synonyms[word]); c != nil {
		return strings.TrimSpace("covey "+path) + " " + c.Name
	}
	if path != "" { // as in "covey user passwd"
		for _, name := range []string{word, synonyms[word]} {
			if c := child(root, name); c != nil {
				return "covey " + c.Name
			}
		}
		return ""
	}
	// The verb may have come first, as in "covey add user".
	if i := slices.Index(args, word); i+1 < len(args) {
		for _, noun := range []string{args[i+1], synonyms[args[i+1]]} {
			for _, verb := range []string{word, synonyms[word]} {
				if c := child(root, noun); c != nil && child(c, verb) != nil {
					return fmt.Sprintf("covey %s %s", noun, verb)
				}
			}
		}
	}
	return ""
}

// child returns the named subcommand of node, or nil.
func child(node *kong.Node, name string) *kong.Node {
	if i := slices.IndexFunc(node.Children, func(n *kong.Node) bool { return n.Name == name && !n.Hidden }); i >= 0 {
		return node.Children[i]
	}
	return nil
}

// flagsLast moves --json, --data and --config from before the subcommand to the end of the command
// line. Many other tools accept global flags first.
func flagsLast(args []string) []string {
	var first []string
	for len(args) > 0 {
		n := 0
		switch name, _, hasValue := strings.Cut(args[0], "="); {
		case name == "--json", hasValue && (name == "--data" || name == "--config"):
			n = 1
		case name == "--data", name == "--config":
			n = 2
		}
		if n == 0 || n >= len(args) {
			break
		}
		first, args = append(first, args[:n]...), args[n:]
	}
	if i := slices.Index(args, "--"); i >= 0 { // what follows it is not read as flags
		return slices.Concat(args[:i], first, args[i:])
	}
	return slices.Concat(args, first)
}
