package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/covey-mail/covey/internal/durable"
)

// benchReport holds the output flags of the long-running benchmarks.
type benchReport struct {
	JSON bool   `help:"Print JSON."`
	HTML string `name:"html" help:"Also write a self-contained HTML report with charts." placeholder:"FILE"`
}

// show prints the result and writes the HTML report. runErr is the error that ended the run early,
// if any.
func (f *benchReport) show(std stdio, res interface {
	WriteTable(io.Writer) error
	WriteHTML(io.Writer) error
	Err() error // failures during the load steps
}, runErr error) error {
	var err error
	if f.JSON {
		err = std.json(res)
	} else {
		err = res.WriteTable(std.out)
	}
	if f.HTML != "" {
		var page bytes.Buffer
		err = errors.Join(err, res.WriteHTML(&page), os.WriteFile(f.HTML, page.Bytes(), 0o644))
	}
	if runErr == nil {
		runErr = res.Err()
	}
	return errors.Join(err, runErr)
}

// checkWritable returns an error if the file cannot be written, so that a run fails at the start
// and not hours later. It does not modify the file. An empty name is not checked.
func checkWritable(name string) error {
	if name == "" {
		return nil
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err == nil {
		return errors.Join(f.Close(), os.Remove(name))
	}
	if errors.Is(err, fs.ErrExist) {
		if f, err = os.OpenFile(name, os.O_WRONLY, 0); err == nil {
			return f.Close()
		}
	}
	return err
}

// maxResumeFile is the size limit of a resume file, in bytes.
const maxResumeFile = 64 << 20

// resume returns the result that an earlier run saved in the named file, or nil, and a function
// that saves a new result. Both are nil if name is empty.
func resume[T any](name string) (earlier *T, save func(*T) error, err error) {
	if name == "" {
		return nil, nil, nil
	}
	save = func(res *T) error {
		text, err := json.Marshal(res)
		if err != nil {
			return err
		}
		return durable.WriteFile(durable.OS(), name, text, 0o644)
	}
	text, err := durable.ReadFile(durable.OS(), name, maxResumeFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, save, nil
	}
	if err != nil {
		return nil, nil, err
	}
	if err := json.Unmarshal(text, &earlier); err != nil {
		return nil, nil, fmt.Errorf("%s is not a resume file: %w", name, err)
	}
	return earlier, save, nil
}
