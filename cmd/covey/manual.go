package main

import (
	"fmt"
	"strings"

	"github.com/alecthomas/kong"
)

type manualCmd struct{}

// Run prints the manual page, which is generated from the same command table as the help.
func (manualCmd) Run(k *kong.Context, io stdio) error {
	m := manual{}
	m.macro("TH", "COVEY", "8", "", "covey "+programVersion(), "")
	m.macro("SH", "NAME")
	m.text("covey - " + strings.TrimSuffix(strings.ToLower(k.Model.Help[:1])+k.Model.Help[1:], "."))
	m.macro("SH", "SYNOPSIS")
	m.text("covey COMMAND [ARGUMENT...] [--FLAG...]")
	m.macro("SH", "DESCRIPTION")
	m.text("Each node of a cluster runs covey serve with its own data directory. The other commands connect to the node on this host, " +
		"which they locate using --data or --config, and act on the whole cluster.")
	m.macro("SH", "COMMANDS")
	for _, n := range k.Model.Leaves(true) {
		m.command(n)
	}
	m.macro("SH", "EXIT STATUS")
	m.text("0 on success, 1 on failure and 2 for a usage error. covey deliver has its own exit codes.")
	m.macro("SH", "ENVIRONMENT")
	m.text("Every configuration key can be set as COVEY_TABLE_KEY, for example COVEY_NODE_DATA.")
	m.macro("SH", "FILES")
	m.item("/etc/covey/covey.toml", "Default configuration file.")
	m.item("/var/lib/covey", "Default data directory.")
	_, err := io.out.Write([]byte(m.String()))
	return err
}

// A manual is a page in man(7) format.
type manual struct{ strings.Builder }

// macro writes a request line.
func (m *manual) macro(name string, args ...string) {
	fmt.Fprintf(m, ".%s", name)
	for _, a := range args {
		fmt.Fprintf(m, ` "%s"`, strings.ReplaceAll(roff(a), `"`, `\(dq`))
	}
	m.WriteString("\n")
}

// text writes a line of text, escaped so that it cannot be read as a request.
func (m *manual) text(s string) { fmt.Fprintf(m, "\\&%s\n", roff(s)) }

func (m *manual) item(name, help string) {
	m.macro("TP")
	m.macro("B", name)
	m.text(help)
}

func (m *manual) command(n *kong.Node) {
	m.macro("SS", "covey "+n.Path()+arguments(n))
	m.text(n.Help)
	if n.Detail != "" {
		m.macro("PP")
		m.text(n.Detail)
	}
	for _, p := range n.Positional {
		m.item(p.Name, p.Help)
	}
	for _, f := range n.Flags {
		if !f.Hidden && f.Name != "help" {
			m.item(f.String(), f.Help)
		}
	}
}

func arguments(n *kong.Node) (s string) {
	for _, p := range n.Positional {
		s += " " + p.Summary()
	}
	return s
}

// roff escapes the characters that are special in man(7).
func roff(s string) string {
	return strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "\n", " ").Replace(s)
}
