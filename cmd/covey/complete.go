package main

import (
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// scripts holds the shell completion scripts. They call "covey complete", so they always match the
// installed version.
//
//go:embed completion
var scripts embed.FS

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Run prints the completion script for the shell.
func (c *completionCmd) Run(io stdio) error {
	b, err := scripts.ReadFile("completion/" + c.Shell)
	if err == nil {
		_, err = io.out.Write(b)
	}
	return err
}

type completeCmd struct {
	Words []string `arg:"" optional:"" help:"The command line up to the cursor, without its first word."`
}

// Run prints the completions of the last word, one per line, each followed by a tab and its help
// text.
func (c *completeCmd) Run(k *kong.Context, io stdio) error {
	if len(c.Words) == 0 {
		c.Words = []string{""}
	}
	last := len(c.Words) - 1
	node, value := findCommand(k.Model.Node, c.Words[:last])
	for _, o := range options(node, value, strings.HasPrefix(c.Words[last], "-")) {
		if strings.HasPrefix(o.name, c.Words[last]) {
			if _, err := fmt.Fprintf(io.out, "%s\t%s\n", o.name, o.help); err != nil {
				return err
			}
		}
	}
	return nil
}

// findCommand returns the command that words select. If the last word is a flag that needs a value,
// it also returns that flag.
func findCommand(node *kong.Node, words []string) (_ *kong.Node, value *kong.Flag) {
	for _, w := range words {
		if value != nil {
			value = nil
			continue
		}
		if name, ok := strings.CutPrefix(w, "--"); ok {
			if f := findFlag(node, name); f != nil && !f.IsBool() {
				value = f
			}
			continue
		}
		if i := slices.IndexFunc(node.Children, func(n *kong.Node) bool { return n.Name == w }); i >= 0 {
			node = node.Children[i]
		}
	}
	return node, value
}

// findFlag returns the named flag, or nil. "name=value" does not match, because it needs no further
// value.
func findFlag(node *kong.Node, name string) *kong.Flag {
	for _, group := range node.AllFlags(true) {
		for _, f := range group {
			if f.Name == name {
				return f
			}
		}
	}
	return nil
}

// An option is a possible completion.
type option struct{ name, help string }

func options(node *kong.Node, value *kong.Flag, flags bool) (list []option) {
	switch {
	case value != nil:
		for _, v := range value.EnumSlice() {
			list = append(list, option{v, value.Help})
		}
	case flags:
		for _, group := range node.AllFlags(true) {
			for _, f := range group {
				list = append(list, option{"--" + f.Name, f.Help})
			}
		}
	default:
		for _, n := range node.Children {
			if !n.Hidden {
				list = append(list, option{n.Name, n.Help})
			}
		}
		for _, p := range node.Positional {
			for _, v := range p.EnumSlice() {
				list = append(list, option{v, p.Help})
			}
		}
	}
	return slices.DeleteFunc(list, func(o option) bool { return o.name == "" })
}
