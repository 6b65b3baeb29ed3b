package webmail

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/mailbox/uidset"
)

var searchMessages = flag.Int("search.messages", 100_000, "the number of messages in BenchmarkSearch")

// BenchmarkSearch measures the CPU time of a page of results, and the size of the index. The mailbox repeats
// the messages of the Maildir in COVEY_MAILDIR, each time as new conversations.
func BenchmarkSearch(b *testing.B) {
	texts := readMaildir(b)
	s := newSiteWith(b, mailboxtest.OnDisk(b, directorytest.Shards), nil)
	ids := regexp.MustCompile(`(?im)^(Message-ID|In-Reply-To|References):.*(\n[ \t].*)*`)
	for i := range *searchMessages {
		round := fmt.Appendf(nil, "<%d.", i/len(texts))
		text := ids.ReplaceAllFunc(texts[i%len(texts)].text, func(field []byte) []byte { return bytes.ReplaceAll(field, []byte("<"), round) })
		if _, err := s.account().Append(b.Context(), "INBOX", mailbox.AppendMessage{}, bytes.NewReader(text)); err != nil {
			b.Fatal(err)
		}
	}
	start := cpuTime(b)
	s.buildIndex(b)
	building := cpuTime(b) - start
	indexes, err := textindex.List(s.mail.Disk, fmt.Sprintf("/%d.text", s.alice.Shard))
	if err != nil {
		b.Fatal(err)
	}
	for _, query := range []string{
		"transfer", "eric", "firmware", "the", "nosuchword", `"let me know"`, "from:patrick", "from:@gmail.com", "meeting -agenda", "has:attachment",
	} {
		b.Run(query, func(b *testing.B) {
			start := cpuTime(b)
			for b.Loop() {
				if w := s.do("/search?q="+url.QueryEscape(query), nil); w.Code != http.StatusOK {
					b.Fatalf("status %d", w.Code)
				}
			}
			b.ReportMetric((cpuTime(b)-start).Seconds()*1000/float64(b.N), "cpu-ms/op")
			b.ReportMetric(float64(indexes[0].Size)/float64(*searchMessages), "index-B/message")
			b.ReportMetric(building.Seconds(), "index-cpu-s")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

type maildirFile struct {
	name string
	text []byte // with CRLF
}

// readMaildir returns the messages of the Maildir in COVEY_MAILDIR, or skips the test.
func readMaildir(t testing.TB) (files []maildirFile) {
	dir := os.Getenv("COVEY_MAILDIR")
	if dir == "" {
		t.Skip("set COVEY_MAILDIR to a Maildir with real mail")
	}
	for _, sub := range []string{"cur", "new"} {
		paths, err := filepath.Glob(filepath.Join(dir, sub, "*"))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
			text = bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))
			files = append(files, maildirFile{filepath.Base(path), text})
		}
	}
	if len(files) == 0 {
		t.Fatalf("%s has no messages in cur or new", dir)
	}
	return files
}

// buildIndex waits until the text index has all messages of the Inbox, which must be at least 1,000.
func (s *site) buildIndex(t testing.TB) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { s.mail.Service.RunIndexer(ctx) })
	view, err := s.account().Open(ctx, "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer view.Close()
	needle, _ := message.NewNeedle("word")
	for range time.Tick(time.Second) { // a large mailbox takes minutes
		found, err := view.FindText(ctx, view.Within(uidset.From(1)), needle, textindex.All)
		if err != nil {
			t.Fatal(err)
		}
		if uidset.Count(found.Rest) < 256 { // fewer are left to be scanned
			return
		}
	}
}
