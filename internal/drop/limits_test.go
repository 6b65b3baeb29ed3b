package drop

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
)

var toRoot = Envelope{Recipients: []Recipient{{Address: "root"}}}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func TestEnvelopeLimits(t *testing.T) {
	t.Parallel()
	for excess, want := range []error{nil, ErrInvalid} {
		long := strings.Repeat("x", 500+excess)
		root := toRoot.Recipients
		for name, e := range map[string]Envelope{
			"few recipients":  {Recipients: root[excess:]},
			"many recipients": {Recipients: slices.Repeat(root, 1000+excess)},
			"sender":          {Recipients: root, Sender: long},
			"UTF-8":           {Recipients: root, Sender: "ö"[excess:]},
			"return":          {Recipients: root, Return: "FULL"[excess:]},
			"long ID":         {Recipients: root, EnvelopeID: long[400:]},
			"lowest in ID":    {Recipients: root, EnvelopeID: string(rune(' ' - excess))},
			"highest in ID":   {Recipients: root, EnvelopeID: string(rune('~' + excess))},
			"short address":   {Recipients: []Recipient{{Address: "a"[excess:]}}},
			"long address":    {Recipients: []Recipient{root[0], {Address: long}}},
			"original":        {Recipients: []Recipient{{Address: "a", Original: long}}},
			"never":           {Recipients: []Recipient{{Address: "a", Notify: NotifyNever | NotifyDelay*Notify(excess)}}},
			"unknown event":   {Recipients: []Recipient{{Address: "a", Notify: NotifyDelay << excess}}},
		} {
			_, err := e.encode()
			wantError(t, name, err, want)
		}
	}
}

func TestLargestEnvelopeCanBeRead(t *testing.T) {
	t.Parallel()
	e := Envelope{Sender: "s", Recipients: slices.Repeat([]Recipient{{Address: strings.Repeat("x", 247)}}, 1000)}
	line, _ := json.Marshal(e)
	e.Sender += strings.Repeat("s", 256<<10-len(line))
	head, err := e.encode()
	wantError(t, "encode", err, nil)
	_, _, err = Parse(bytes.NewReader(head))
	wantError(t, "parse", err, nil)
	e.Sender += "s"
	_, err = Write(t.TempDir(), e, strings.NewReader(""), 1)
	wantError(t, "one more byte", err, ErrInvalid)
}

func TestReadErrorDoesNotMakeAFileInvalid(t *testing.T) {
	t.Parallel()
	for _, n := range []int{0, 20} {
		_, _, err := Parse(io.MultiReader(strings.NewReader(golden[:n]), iotest.ErrReader(syscall.EIO)))
		wantError(t, golden[:n], err, syscall.EIO)
	}
}
