package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/cmd/covey/internal/aliasfile"
	"github.com/covey-mail/covey/cmd/covey/internal/aliasimport"
)

type aliasImportCmd struct {
	dataFlags
	File   string           `arg:"" help:"The table to read; - for standard input."`
	Domain string           `help:"Domain of the names that have none, as in /etc/aliases." placeholder:"DOMAIN"`
	Format aliasfile.Format `help:"Format of the file: auto, aliases, virtual, virtusertable or csv." enum:"auto,aliases,virtual,virtusertable,csv" default:"auto"`
	DryRun bool             `help:"Show what would be imported, and change nothing."`
}

// An aliasImportReport is the output of --json.
type aliasImportReport struct {
	Format    aliasfile.Format     `json:"format"`
	DryRun    bool                 `json:"dry_run"`
	Added     int                  `json:"added"`
	Forwarded int                  `json:"forwarded"`
	Unchanged int                  `json:"unchanged"`
	Rejected  int                  `json:"rejected"`
	Entries   []aliasimport.Result `json:"entries"`
}

func (c *aliasImportCmd) Run(ctx context.Context, io stdio) error {
	if _, err := core.ParseDomain(c.Domain); c.Domain != "" && err != nil {
		return usageError("--domain: " + err.Error())
	}
	b, err := io.readBytes(c.File, aliasfile.MaxBytes)
	if err != nil {
		return err
	}
	include := func(path string) ([]byte, error) { return c.readIncluded(io, path) }
	table, err := aliasfile.Read(b, aliasfile.Options{Format: c.Format, Domain: c.Domain, Include: include})
	if err != nil {
		return fmt.Errorf("%s: %w", inputName(c.File), err)
	}
	for _, warning := range table.Warnings {
		io.warn("%s: %s", inputName(c.File), warning)
	}
	const manyEntries = 5000
	switch n := len(table.Entries); {
	case n == 0:
		io.warn("%s has no entries", inputName(c.File))
	case n > manyEntries && !c.DryRun:
		io.warn("importing %d entries, which can take a few minutes", n)
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	results, err := aliasimport.Run(ctx, aliasimport.Config{Client: client, DryRun: c.DryRun}, table.Entries)
	if err != nil {
		return fmt.Errorf("the import stopped, and can be run again: %w", err)
	}
	return c.report(io, table.Format, results)
}

// readIncluded reads only regular files, because opening a pipe would block.
func (c *aliasImportCmd) readIncluded(io stdio, path string) ([]byte, error) {
	if !filepath.IsAbs(path) {
		path = absolute(filepath.Join(filepath.Dir(c.File), path))
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return io.readBytes(path, aliasfile.MaxBytes)
}

// report prints the results. It returns an error if any entry was rejected.
func (c *aliasImportCmd) report(io stdio, format aliasfile.Format, results []aliasimport.Result) error {
	count := make(map[aliasimport.Outcome]int)
	for _, r := range results {
		count[r.Outcome]++
	}
	total := aliasImportReport{
		Format: format, DryRun: c.DryRun, Entries: results,
		Added: count[aliasimport.Added], Forwarded: count[aliasimport.Forwarded],
		Unchanged: count[aliasimport.Unchanged], Rejected: count[aliasimport.Rejected],
	}
	if !c.JSON {
		c.print(io, total)
	} else if err := io.json(total); err != nil {
		return err
	}
	if total.Rejected > 0 {
		return fmt.Errorf("%s cannot be imported", plural(total.Rejected, "line"))
	}
	return nil
}

func (c *aliasImportCmd) print(io stdio, total aliasImportReport) {
	for _, r := range total.Entries {
		targets := strings.Join(r.Targets, " ")
		switch {
		case r.Outcome == aliasimport.Rejected:
			io.warn("%s, line %d: %s: %s", inputName(c.File), r.Line, r.Address, c.advice(r.Reason))
		case r.List:
			fmt.Fprintf(io.out, "list %s: %s\n", r.Address, targets)
		case r.Outcome == aliasimport.Added:
			fmt.Fprintf(io.out, "alias %s: %s\n", r.Address, targets)
		case r.KeepCopy:
			fmt.Fprintf(io.out, "forward %s: %s (keeps a copy)\n", r.Address, targets)
		case r.Outcome == aliasimport.Forwarded:
			fmt.Fprintf(io.out, "forward %s: %s (keeps no copy)\n", r.Address, targets)
		}
	}
	fmt.Fprintf(io.out, "%d added, %d forwarded, %d unchanged, %d rejected\n", total.Added, total.Forwarded, total.Unchanged, total.Rejected)
	if c.DryRun {
		fmt.Fprintln(io.out, "this was a dry run, so nothing was changed")
	}
}
