package objectfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/textclean"
)

// A joiner writes objects to one file.
type joiner interface {
	Add(data []byte) error
	Close() error
}

func newJoiner(w io.Writer, kind collection.Kind, p collection.Properties) joiner {
	if kind == collection.Calendar {
		return ical.NewWriter(w, p.Title, p.Color)
	}
	return cardJoiner{w}
}

type cardJoiner struct{ w io.Writer }

func (j cardJoiner) Add(data []byte) error {
	_, err := fmt.Fprintf(j.w, "%s\r\n", bytes.Trim(data, "\ufeff\r\n"))
	return err
}

func (cardJoiner) Close() error { return nil }

// WriteMemory estimates the memory that Write needs.
func WriteMemory(c *collection.Collection) int64 {
	return int64(c.Len())*collection.EntryMemory + objectMemory(c.Bytes())
}

// Write writes a collection as one iCalendar or vCard file. It fails if any object cannot be read.
func Write(ctx context.Context, w io.Writer, c *collection.Collection, p collection.Properties) error {
	j := newJoiner(w, c.Kind, p)
	if err := join(ctx, j, c, func(_ *collection.Entry, err error) error { return err }); err != nil {
		return err
	}
	return j.Close()
}

// join adds the objects of c to j. It calls done with the result for each, and stops if that returns an error.
func join(ctx context.Context, j joiner, c *collection.Collection, done func(*collection.Entry, error) error) error {
	entries, err := c.Entries(ctx)
	if err != nil {
		return err
	}
	for _, e := range entries {
		o, err := c.Read(ctx, e)
		if errors.Is(err, collection.ErrNoObject) {
			continue // deleted meanwhile
		} else if err == nil {
			err = j.Add(o.Data)
		}
		if err := done(e, err); err != nil {
			return err
		}
	}
	return nil
}

// FileName returns a safe name for the file of a collection.
func FileName(kind collection.Kind, title string) string {
	const maxBytes = 120
	name := strings.Map(func(r rune) rune {
		if strings.ContainsRune(`/\:*?"<>|`, r) {
			return '_'
		}
		return r
	}, textclean.Line(title, maxBytes))
	return cmp.Or(strings.Trim(name, ". "), "_") + formats[kind].extension
}
