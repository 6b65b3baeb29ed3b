package textindex_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/prose"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/storage"
)

// cpu returns the processor time of this process: the time that passes says little on a
// machine that others use.
func cpu(b *testing.B) time.Duration {
	b.Helper()
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// BenchmarkIndex makes an index of b.N messages, from the octets of the messages on.
func BenchmarkIndex(b *testing.B) {
	letters := prose.New()
	x := textindex.Index{FS: durable.OS(), Dir: b.TempDir(), Account: 7}
	u, err := x.Begin(steady)
	if err != nil {
		b.Fatal(err)
	}
	text, used := int64(0), time.Duration(0)
	b.ResetTimer()
	for i := range b.N {
		b.StopTimer()
		msg := letters.Message(i)
		s, err := message.Parse(strings.NewReader(msg))
		if err != nil {
			b.Fatal(err)
		}
		text += int64(len(msg))
		b.StartTimer()
		start := cpu(b)
		src := message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(msg), nil }}
		if err := u.Add(textindex.Message{
			Mailbox: inbox, UID: covey.UID(i + 1), Body: covey.BodyID(i),
			Texts: func(fn func(message.Region, []byte) bool) error { return s.Texts(src, fn) },
		}); err != nil {
			b.Fatal(err)
		}
		used += cpu(b) - start
	}
	start := cpu(b)
	if err := u.Commit(today); err != nil {
		b.Fatal(err)
	}
	b.StopTimer()
	b.ReportMetric(float64((used+cpu(b)-start).Microseconds())/float64(b.N), "cpu-µs/op")
	b.ReportMetric(float64(octetsIn(b, x.FS, x.Dir))/float64(text), "of-text")
	for _, needle := range []string{"zwetschgendatschi", "123456", "tio", "e"} {
		var took []time.Duration
		for range 5 {
			start := cpu(b)
			if _, err := x.Find(context.Background(), textindex.Query{
				Mailbox: inbox, UIDs: []storage.UIDRange{{First: 1, Last: covey.UID(b.N)}}, Needle: needle,
			}); err != nil {
				b.Fatal(err)
			}
			took = append(took, cpu(b)-start)
		}
		slices.Sort(took)
		b.ReportMetric(float64(took[2].Microseconds())/1000, "ms-"+needle)
	}
}
