package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"

	"golang.org/x/term"

	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/textclean"
)

// stdio holds a command's standard input, output and error, and its environment.
type stdio struct {
	in  io.Reader
	out io.Writer
	err io.Writer
	env environ
}

// table prints rows under a heading, in columns.
func (s stdio) table(heading string, rows [][]string) error {
	w := tabwriter.NewWriter(s.out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, strings.ReplaceAll(strings.ToUpper(heading), " ", "\t"))
	for _, r := range rows {
		cells := make([]string, len(r))
		for i, text := range r {
			cells[i] = oneLine(text)
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
}

// oneLine escapes the characters that would break a table.
func oneLine(s string) string {
	return strings.NewReplacer("\n", `\n`, "\t", `\t`).Replace(string(appendEscaped(nil, []byte(s))))
}

// json prints v as indented JSON.
func (s stdio) json(v any) error {
	enc := json.NewEncoder(s.out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// interactive reports whether standard input is a terminal.
func (s stdio) interactive() bool {
	f, ok := s.in.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// confirm prints text and returns an error unless the operator answers yes.
func (s stdio) confirm(ctx context.Context, text string) error {
	answer, err := s.ask(ctx, text+" Type yes to continue: ")
	if err == nil && answer != "yes" {
		err = fmt.Errorf("canceled: the answer was %q, not yes", answer)
	}
	return err
}

// ask prints a prompt and returns the line typed in response.
func (s stdio) ask(ctx context.Context, prompt string) (string, error) {
	fmt.Fprint(s.err, prompt)
	answer, err := readInterruptibly(ctx, func() (string, error) {
		answer, _ := bufio.NewReader(s.in).ReadString('\n') // an error counts as "no"
		return strings.TrimSpace(answer), nil
	})
	if err != nil {
		fmt.Fprintln(s.err) // end the prompt's line
	}
	return answer, err
}

// readInterruptibly returns the result of read, or returns early if ctx is canceled, so that Ctrl-C
// at a prompt ends the command.
func readInterruptibly(ctx context.Context, read func() (string, error)) (string, error) {
	type answer struct {
		text string
		err  error
	}
	answers := make(chan answer, 1)
	go func() { // if nothing is typed, this runs until the process exits
		text, err := read()
		answers <- answer{text, err}
	}()
	select {
	case a := <-answers:
		return a.text, a.err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// plural formats a count with its noun: "1 shard", "2 shards".
func plural[N int | int64](n N, noun string) string { return textclean.Plural(n, noun) }

// orDash fills a cell that would be empty.
func orDash(s string) string { return cmp.Or(s, "-") }

// formatSize formats a number of bytes with a unit.
func formatSize(n int64) string { return bytesize.Format(n) }
