package maillog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	dto "github.com/prometheus/client_model/go"
	"go.uber.org/goleak"

	"github.com/covey-mail/covey/internal/durable"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t *testing.T, cfg Config) (*Log, *slog.Logger) {
	t.Helper()
	cfg.FS = durable.OS()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	l := New(cfg)
	t.Cleanup(l.Close)
	return l, slog.New(l.Handler(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelWarn})))
}

// search returns the transactions, or else deliveries, that are found.
func search(t *testing.T, l *Log, q Query) (ids []string, more bool) {
	t.Helper()
	if q.Limit == 0 {
		q.Limit = 100
	}
	found, more, err := l.Search(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range found {
		if e.Transaction != "" {
			ids = append(ids, e.Transaction)
		} else {
			ids = append(ids, e.Delivery)
		}
	}
	return ids, more
}

func TestSearchByName(t *testing.T) {
	l, log := open(t, Config{})
	log = log.With("component", "smtpd")
	log.Info("transaction", "txn", "s1-1", "from", "Ann@example.net", "to", "<bob@example.org>=250 <çınar@example.org>=queued",
		"message_id", "<One@example.net>", "delivery", "a-1-1", "code", 250, "took", time.Second)
	log.Info("transaction", "txn", "s1-2", "from", "", "to", "bob+list@example.org", "message_id", "two@example.net", "code", 550, "err", errors.New(`no "bob"`))
	log.Info("transaction", "txn", "s1-3", "from", `"a b\"c"@example.net`, "message_id", strings.Repeat("x", 128)+"…")
	log.Info("transaction", "txn", "s1-7", "from", "", "to", "<r&d+x@example.org>=250")
	log.Info("recipient refused", "txn", "s1-5", "to", "who@example.org", "code", 550)
	log.Info("transaction", "txn", "s1-6", "from", "eva@bücher.example", "to", "<kim@xn--bcher-kva.example>=250")
	log.Info("session", "from", "ann@example.net")                     // no message
	log.Debug("transaction", "txn", "s1-4", "from", "Ann@example.net") // not for the record
	log.With("delivery", "a-1-1", "to", 7).Info("delivered from the queue", "rcpts", 1)
	for _, tt := range []struct {
		name string
		want []string
	}{
		{"ann@EXAMPLE.net", []string{"s1-1"}}, {"<ann@example.net>", []string{"s1-1"}},
		{"bob@example.org", []string{"s1-1", "s1-2"}}, {"bob+list@example.org", []string{"s1-2"}}, {"ÇINAR@example.org", nil}, {"çınar@example.org", []string{"s1-1"}},
		{"one@example.net", []string{"s1-1"}}, {"<One@example.net>", []string{"s1-1"}}, {"<two@example.net>", []string{"s1-2"}},
		{"s1-2", []string{"s1-2"}}, {"a-1-1", []string{"s1-1", "a-1-1"}}, {"example.net", nil}, {"250", nil},
		{`"a b\"c"@example.net`, []string{"s1-3"}}, {strings.Repeat("x", 140) + "@example.net", []string{"s1-3"}},
		{"who@example.org", []string{"s1-5"}}, {"r&d@example.org", []string{"s1-7"}}, {"d@example.org", nil},
		{"eva@xn--bcher-kva.example", []string{"s1-6"}}, {"Eva@BÜCHER.example", []string{"s1-6"}}, {"kim@bücher.example", []string{"s1-6"}}, {"kim@b.example", nil},
		{"", []string{"s1-1", "s1-2", "s1-3", "s1-7", "s1-5", "s1-6", "a-1-1"}},
	} {
		if got, _ := search(t, l, Query{Name: tt.name}); !cmp.Equal(got, tt.want) {
			t.Errorf("%q: got %q, want %q", tt.name, got, tt.want)
		}
	}
	if got, _ := search(t, l, Query{Name: "who@example.org", Also: []string{"Kim@bücher.example"}}); !cmp.Equal(got, []string{"s1-5", "s1-6"}) {
		t.Errorf("with an alias: got %q", got)
	}
	if got, _ := search(t, l, Query{Name: "ann@example.net", Deliveries: []string{"a-1-1"}}); !cmp.Equal(got, []string{"a-1-1"}) {
		t.Errorf("what became of a delivery: got %q", got)
	}
}

func TestRecipients(t *testing.T) {
	for line, want := range map[string]Recipients{
		`"<a@x.example>=250 <\"b c\"@x.example>=queued <d@x.example>=451"`: {{"a@x.example", "250"}, {`"b c"@x.example`, "queued"}, {"d@x.example", "451"}},
		`"a@x.example"`: {{"a@x.example", ""}}, `""`: nil, `7`: nil, `null`: nil, `[{"address":"a","outcome":"250"}]`: {{"a", "250"}},
	} {
		var got Recipients
		if err := json.Unmarshal([]byte(line), &got); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: got %v, %v; want %v", line, got, err, want)
		}
	}
}

func TestSearchByTime(t *testing.T) {
	l, log := open(t, Config{})
	log.Info("transaction", "txn", "one")
	all, _, err := l.Search(t.Context(), Query{Limit: 1})
	if err != nil || len(all) != 1 {
		t.Fatalf("got %v, %v", all, err)
	}
	at := all[0].Time
	if err := os.Chtimes(l.path(0), at, at.Add(-time.Second)); err != nil { // as with coarse file times
		t.Fatal(err)
	}
	for _, tt := range []struct {
		q    Query
		want int
	}{
		{Query{Since: at}, 1}, {Query{Since: at.Add(1)}, 0}, {Query{Until: at}, 0}, {Query{Until: at.Add(1)}, 1},
		{Query{Since: at.Add(time.Hour)}, 0},
	} {
		if got, _ := search(t, l, tt.q); len(got) != tt.want {
			t.Errorf("%+v: got %q, want %d", tt.q, got, tt.want)
		}
	}
}

// Files are few and bounded, and the newest entries are the ones that are kept.
func TestOldFilesGo(t *testing.T) {
	const size, entries = 2000, 400
	l, log := open(t, Config{FileSize: size})
	for i := range entries {
		log.Info("transaction", "txn", fmt.Sprint(i))
		l.flush()
	}
	got, more := search(t, l, Query{Limit: 1000})
	if more || len(got) == entries || len(got) < generations*size/100/2 || got[len(got)-1] != fmt.Sprint(entries-1) {
		t.Errorf("got %d entries to %s, more: %v", len(got), got[len(got)-1], more)
	}
	files, err := os.ReadDir(l.cfg.Dir)
	if err != nil || len(files) != generations {
		t.Errorf("%d files, %v", len(files), err)
	}
	if got, more := search(t, l, Query{Limit: 30}); len(got) != 30 || !more || got[0] != fmt.Sprint(entries-30) {
		t.Errorf("the last 30 are %q, more: %v", got, more)
	}
}

func TestAfterACrash(t *testing.T) {
	dir := t.TempDir()
	torn := "{\"time\":\"2026-01-02T03:04:05Z\",\"msg\":\"transaction\",\"txn\":\"old\"}\n{\"time\":\"2026-01-02T03:04:05Z\",\"msg\":\"trans"
	if err := os.WriteFile(filepath.Join(dir, "mail.log"), []byte(torn), 0o600); err != nil {
		t.Fatal(err)
	}
	l, log := open(t, Config{Dir: dir})
	log.Info("transaction", "txn", "new")
	if got, _ := search(t, l, Query{}); !cmp.Equal(got, []string{"old", "new"}) {
		t.Errorf("got %q", got)
	}
}

// A disk that takes nothing costs lines and nothing else.
func TestNoRoom(t *testing.T) {
	full := errors.New("full")
	l, log := open(t, Config{Room: func() error { return full }})
	log.Info("transaction", "txn", "1")
	l.flush()
	full = nil
	log.Info("transaction", "txn", "2", "from", strings.Repeat("x", maxLineBytes)) // no line is so long
	log.Info("transaction", "txn", "3")
	if got, _ := search(t, l, Query{}); !cmp.Equal(got, []string{"3"}) {
		t.Errorf("got %q", got)
	}
	var m dto.Metric
	if err := l.dropped.Write(&m); err != nil {
		t.Fatal(err)
	}
	if n := m.GetCounter().GetValue(); n != 2 {
		t.Errorf("%v lines were counted as dropped, want 2", n)
	}
}

func TestRunWrites(t *testing.T) {
	l, log := open(t, Config{})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); l.Run(ctx) }()
	log.Info("transaction", "txn", "1")
	for {
		if info, err := os.Stat(l.path(0)); err == nil && info.Size() > 0 {
			break
		}
		select {
		case <-t.Context().Done():
			t.Fatal("nothing was written")
		case <-time.After(5 * time.Millisecond):
		}
	}
	cancel()
	<-done
}

func FuzzEntry(f *testing.F) {
	for _, s := range []string{`{"time":"2026-01-02T03:04:05Z","to":["a"],"delivery":"x"}`, `{"to":7}`, `{"to":[1]}`, `{"time":"2026-01-02T03:04:05Z","to":"<a>=1 <b"}`, `null`, `{"time":null,"to":null}`} {
		f.Add([]byte(s), "a@b.example")
	}
	f.Fuzz(func(t *testing.T, line []byte, name string) {
		newMatcher(Query{Name: name}).entry(line)
		if e, ok := newMatcher(Query{Deliveries: []string{"x"}}).entry(line); ok && e.Delivery != "x" {
			t.Errorf("%q is not of delivery x", line)
		}
	})
}

// What the record adds to a line of the log.
func BenchmarkHandler(b *testing.B) {
	text := slog.NewTextHandler(io.Discard, nil)
	l := New(Config{Dir: b.TempDir(), FS: durable.OS()})
	defer l.Close()
	for name, h := range map[string]slog.Handler{"text": text, "text and record": l.Handler(text)} {
		log := slog.New(h).With("component", "smtpd")
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				log.LogAttrs(b.Context(), slog.LevelInfo, "transaction", slog.String("txn", "35371627f139b845-4"), slog.String("listener", "smtp"),
					slog.String("from", "x@example.net"), slog.String("to", "<alice@example.org>=250"), slog.Int("rcpts", 1), slog.Int64("size", 8192),
					slog.String("delivery", "5d89f60e99b2ae8f-1-3"), slog.Int("code", 250), slog.Duration("took", time.Millisecond))
				l.flush()
			}
		})
	}
}

func TestSearchByEvent(t *testing.T) {
	l, log := open(t, Config{})
	log.Info("spam decision", "delivery", "one")
	log.Info("transaction", "txn", "two", "from", "spam decision@example.org")
	log.Info("transaction", "txn", "three")
	if got, more := search(t, l, Query{Event: "spam decision", Limit: 1}); len(got) != 1 || got[0] != "one" || more {
		t.Errorf("got %q, more: %v", got, more)
	}
}

func TestSearchByDomain(t *testing.T) {
	l, log := open(t, Config{})
	log.Info("transaction", "txn", "from", "from", "ann@Bücher.test", "to", "<bob@example.org>=250")
	log.Info("transaction", "txn", "to", "from", "bob@example.org", "to", "<eve@x.test>=250 <ann@xn--bcher-kva.test>=250")
	log.Info("transaction", "txn", "id", "from", "bob@sub.example.org", "message_id", "<1@example.org>")
	for domain, want := range map[string]string{"bücher.test": "from to", "xn--bcher-kva.test": "from to", "example.org": "from to", "x.test": "to", "ample.org": ""} {
		if got, _ := search(t, l, Query{Name: domain, Also: []string{"@" + domain}}); strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", domain, got, want)
		}
	}
}
