package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/reference/commands.md and docs/reference/configuration.md")

const regenerate = "go test ./cmd/covey/ -run TestReference -rewrite"

// The reference pages are generated from the command table and from the comments in node/config.go.
func TestReferenceIsCurrent(t *testing.T) {
	t.Parallel()
	for name, page := range map[string]string{"commands.md": commandReference(t), "configuration.md": configReference(t)} {
		path := "../../docs/reference/" + name
		want := "<!-- Generated from the code. Do not edit; run: " + regenerate + " -->\n\n" + page
		if *rewrite {
			if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(path)
		if d := cmp.Diff(want, string(got)); err != nil || d != "" {
			t.Errorf("docs/reference/%s is out of date (read error: %v). To regenerate it, run\n\t%s\n(-want +got):\n%s", name, err, regenerate, d)
		}
	}
}

var (
	literals = regexp.MustCompile(`\B--[a-z][a-z0-9-]*|\[[a-z]+\](?: [a-z]+_[a-z_]+| data| peer| quota)?|<>`)
	docLinks = regexp.MustCompile(`docs/([a-z]+/([a-z-]+\.md))`)
)

// markdown formats help text or a comment for a paragraph or a table cell.
func markdown(text string) string {
	text = literals.ReplaceAllString(strings.Join(strings.Fields(text), " "), "`$0`")
	return strings.ReplaceAll(docLinks.ReplaceAllString(text, "[$2](../$1)"), "|", `\|`)
}

// markdownBlocks formats the paragraphs of a long help text. Indented ones become a code block.
func markdownBlocks(text string) string {
	var b strings.Builder
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		indent := paragraph[:len(paragraph)-len(strings.TrimLeft(paragraph, " \t"))]
		switch {
		case indent != "":
			b.WriteString(strings.ReplaceAll("\n"+paragraph, "\n"+indent, "\n    ") + "\n")
		case paragraph != "":
			b.WriteString("\n" + markdown(paragraph) + "\n")
		}
	}
	return b.String()
}

func TestReferenceKeepsExamples(t *testing.T) {
	t.Parallel()
	const help = "Use\n--file:\n\n\t[[domain]]  # a|b\n\tname = 1\n\n  covey apply\n    --dry-run\n\nSee [backup]."
	const want = "\nUse `--file`:\n\n    [[domain]]  # a|b\n    name = 1\n\n    covey apply\n      --dry-run\n\nSee `[backup]`.\n"
	if diff := cmp.Diff(want, markdownBlocks(help)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func code(text string) string { return "`" + strings.ReplaceAll(text, "|", `\|`) + "`" }

func commandReference(t *testing.T) string {
	app, err := kong.New(newCommands(), kong.Name("covey"))
	if err != nil {
		t.Fatal(err)
	}
	describeDeliver(app.Model)
	var b strings.Builder
	b.WriteString(`# Command reference

Most commands connect to the running node on this host and act on the whole cluster. Run them as root
or as the node's user. The same help is available from ` + "`covey help --all` and `covey help COMMAND`" + `. For the configuration file, see the
[configuration reference](configuration.md).

The exit status is 0 on success, 1 on failure and 2 for a usage error. The delivery agent has
[its own exit codes](#covey-deliver), and so does [sendmail](#covey-sendmail).
`)
	b.WriteString(commandIndex(app.Model.Node))
	b.WriteString("\n## Common flags\n\nEvery command accepts these flags, unless its section says otherwise.\n" + argumentHeader)
	flags := flagReference{common: child(app.Model.Node, "status").Flags, describedAt: make(map[string]*kong.Node)}
	for _, f := range flags.common {
		b.WriteString(flagRow(f))
	}
	for _, n := range app.Model.Leaves(true) {
		fmt.Fprintf(&b, "\n## covey %s\n\n    covey %[1]s%s\n\n%s\n", n.Path(), arguments(n), markdown(n.Help))
		b.WriteString(markdownBlocks(n.Detail))
		b.WriteString(flags.describe(n))
		b.WriteString(flags.missingCommon(n))
	}
	return b.String()
}

const argumentHeader = "\n| argument | description |\n|---|---|\n"

// commandIndex links to every command, with one line for each top-level command.
func commandIndex(root *kong.Node) string {
	var b strings.Builder
	last := ""
	for _, n := range root.Leaves(true) {
		top, sub, nested := strings.Cut(n.Path(), " ")
		switch {
		case !nested:
			fmt.Fprintf(&b, "\n* %s", commandLink(top, n))
		case top != last:
			fmt.Fprintf(&b, "\n* %s: %s", code(top), commandLink(sub, n))
		default:
			fmt.Fprintf(&b, ", %s", commandLink(sub, n))
		}
		last = top
	}
	return b.String() + "\n"
}

func commandLink(text string, n *kong.Node) string {
	return fmt.Sprintf("[%s](#covey-%s)", code(text), strings.ReplaceAll(n.Path(), " ", "-"))
}

// flagReference describes each flag once. Later commands with an identical flag link to the first.
type flagReference struct {
	common      []*kong.Flag
	describedAt map[string]*kong.Node // by table row
}

// describe returns the arguments and flags of a command, except for the common flags.
func (r flagReference) describe(n *kong.Node) string {
	// A shorter description is quicker to read again than to look up.
	const minLinkedHelp = 45
	text := ""
	for _, p := range n.Positional {
		text += fmt.Sprintf("| %s | %s |\n", code("<"+p.Name+">"), markdown(p.Help))
	}
	var earlier []*kong.Node
	shared := make(map[*kong.Node][]string)
	for _, f := range n.Flags {
		row := flagRow(f)
		isCommon := slices.ContainsFunc(r.common, func(c *kong.Flag) bool { return flagRow(c) == row })
		if isCommon || f.Hidden {
			continue
		}
		first := r.describedAt[row]
		if first == nil || len(f.Help) < minLinkedHelp {
			r.describedAt[row] = n
			text += row
			continue
		}
		if shared[first] == nil {
			earlier = append(earlier, first)
		}
		shared[first] = append(shared[first], code("--"+f.Name))
	}
	for _, first := range earlier {
		text += fmt.Sprintf("| %s | See %s. |\n", strings.Join(shared[first], ", "), commandLink(first.Path(), first))
	}
	if text == "" {
		return ""
	}
	return argumentHeader + text
}

// missingCommon returns a paragraph that names the common flags that a command lacks, if any.
func (r flagReference) missingCommon(n *kong.Node) string {
	var missing []string
	for _, c := range r.common {
		if !slices.ContainsFunc(n.Flags, func(f *kong.Flag) bool { return f.Name == c.Name }) {
			missing = append(missing, code("--"+c.Name))
		}
	}
	switch len(missing) {
	case 0:
		return ""
	case len(r.common):
		return "\nThe common flags do not apply.\n"
	}
	return "\nThese common flags do not apply: " + strings.Join(missing, ", ") + ".\n"
}

func flagRow(f *kong.Flag) string {
	name, help := "--"+f.Name, markdown(f.Help)
	if f.Tag.Negatable != "" {
		name = "--[no-]" + f.Name
	}
	if f.Short != 0 {
		name = fmt.Sprintf("-%c, %s", f.Short, name)
	}
	switch {
	case f.PlaceHolder != "":
		name += " " + f.PlaceHolder
	case f.Target.Type() == reflect.TypeFor[time.Duration]():
		name += " DURATION"
	case f.Target.Kind() == reflect.Int:
		name += " N"
	case !f.IsBool():
		name += " VALUE"
	}
	if f.HasDefault {
		help += " Default: " + code(f.Default) + "."
	}
	return fmt.Sprintf("| %s | %s |\n", code(name), help)
}

func configReference(t *testing.T) string {
	comments := configComments(t)
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(`# Configuration reference

A node reads its configuration from these sources. Later ones override earlier ones.

1. The defaults below.
2. A TOML file: the one given with '--config', or '/etc/covey/covey.toml' if it exists and no data
   directory is given by flag or environment. See the [example](../../deploy/covey.toml).
3. Environment variables.
4. The flags of ['covey serve'](commands.md#covey-serve).

Every key is optional. An unknown key in the file is an error. Changes take effect at the next start.

| type | in the file | in the environment |
|---|---|---|
| string | '"mail.example.org"' | 'mail.example.org' |
| list | '[":25", ":2525"]' | ':25,:2525' |
| boolean | 'true' or 'false' | 'true' or 'false' |
| integer | '100' | '100' |
| size | '"50MiB"', or a number of bytes | '50MiB' |
| duration | '"90s"', '"10m"', '"7d"', or a number of seconds | '10m' |
`, "'", "`"))
	defaults, last := node.DefaultConfig("/var/lib/covey", 0), ""
	_ = eachKey(reflect.ValueOf(&defaults).Elem(), func(path string, v reflect.Value) error {
		table, key, _ := strings.Cut(path, ".")
		if table != last {
			last = table
			fmt.Fprintf(&b, "\n## [%s]\n\n", table)
			if comments[table] != "" {
				fmt.Fprintf(&b, "%s\n\n", markdown(comments[table]))
			}
			b.WriteString("| key | type | default | environment variable | description |\n|---|---|---|---|---|\n")
		}
		if comments[path] == "" {
			t.Errorf("%s has no comment in node/config.go", path)
		}
		kind, value := describeValue(t, v)
		fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", code(key), kind, code(value), code(envName(path)), markdown(comments[path]))
		return nil
	})
	return b.String()
}

// configComments returns the comments on the configuration by "table" and by "table.key". A table's type is
// recognized by the first sentence of its comment.
func configComments(t *testing.T) map[string]string {
	var decls []ast.Decl
	for _, name := range []string{"config.go", "dav.go", "dns.go", "inbound.go"} {
		file, err := parser.ParseFile(token.NewFileSet(), "../../node/"+name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		decls = append(decls, file.Decls...)
	}
	tableDoc := regexp.MustCompile(`(?s)^\w+ is the \[(\w+)\] table\.\s*(.*)`)
	comments := make(map[string]string)
	for _, d := range decls {
		decl, ok := d.(*ast.GenDecl)
		if !ok {
			continue
		}
		m := tableDoc.FindStringSubmatch(decl.Doc.Text())
		if m == nil {
			continue
		}
		comments[m[1]] = m[2]
		for _, f := range decl.Specs[0].(*ast.TypeSpec).Type.(*ast.StructType).Fields.List {
			key := reflect.StructTag(strings.Trim(f.Tag.Value, "`")).Get("toml")
			comments[m[1]+"."+key] = f.Doc.Text() + f.Comment.Text()
		}
	}
	return comments
}

// describeValue returns the type of a key and its value in TOML syntax.
func describeValue(t *testing.T, v reflect.Value) (kind, text string) {
	switch v := v.Interface().(type) {
	case string:
		return "string", strconv.Quote(v)
	case []string:
		return "list", strings.ReplaceAll(fmt.Sprintf("%q", v), `" "`, `", "`)
	case bool:
		return "boolean", strconv.FormatBool(v)
	case int:
		return "integer", strconv.Itoa(v)
	case int64:
		if v > 0 && v%(1<<20) == 0 {
			return "size", fmt.Sprintf(`"%dMiB"`, v>>20)
		}
		return "size", strconv.FormatInt(v, 10)
	case node.Duration:
		return "duration", strconv.Quote(strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(time.Duration(v).String()))
	}
	t.Fatalf("configuration key of unknown type %v", v.Type())
	return "", ""
}
