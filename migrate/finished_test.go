package migrate

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/storage"
)

func TestFinishedAndInUse(t *testing.T) {
	t.Parallel()
	type result struct{ finished, inUse bool }
	for steps, want := range map[string]result{
		"dry":                       {},
		"more more":                 {},
		"close more more":           {},
		"more dry":                  {},
		"more open":                 {},
		"mail more":                 {inUse: true},
		"mail close more":           {inUse: true},
		"more open more open":       {inUse: true},
		"more other":                {inUse: true},
		"other":                     {inUse: true},
		"final":                     {true, true},
		"close more final":          {true, true},
		"more final more open":      {true, true},
		"final other":               {true, true},
		"more oldFinal":             {finished: true},
		"close more oldFinal":       {finished: true},
		"more oldFinal more open":   {true, true},
		"more unmark open":          {},
		"more unmark oldFinal":      {finished: true},
		"more unmark oldFinal more": {true, true},
	} {
		t.Run(steps, func(t *testing.T) {
			a := newAccount(t)
			for step := range strings.FieldsSeq(steps) {
				a.step(step)
			}
			finished, err := Finished(t.Context(), a.Destination, "")
			if err != nil {
				t.Fatal(err)
			}
			r, err := a.Client.RecordAfter(t.Context(), a.Account, storage.ImportRecord, "u")
			got := result{finished, r.Key == fixedtext.InUseKey}
			if err != nil || got != want {
				t.Errorf("got %+v, %v; want %+v", got, err, want)
			}
		})
	}
}

func (a *account) step(name string) {
	ctx := a.t.Context()
	store, _, err := loadState(ctx, a.Destination, "")
	if err != nil {
		a.t.Fatal(err)
	}
	switch name {
	case "open", "close":
		a.migrating = name == "close"
	case "mail":
		a.deliver("INBOX", "own")
	case "unmark": // as if an earlier version had run the passes
		err = store.change(ctx, []storage.RecordChange{store.setPending(false)})
	case "oldFinal": // how an earlier version ends its final pass
		err = store.change(ctx, []storage.RecordChange{{Kind: storage.ImportRecord, Key: periodKey, Value: []byte(rand.Text())}})
		a.migrating = false
	default:
		src := new(fakeSource)
		src.folder("INBOX", 5).add(1, "first")
		options := map[string]Options{"final": {}, "more": {More: true}, "dry": {DryRun: true}, "other": {Source: "other"}}
		_, err = a.try(src, options[name])
	}
	if err != nil {
		a.t.Fatal(err)
	}
}
