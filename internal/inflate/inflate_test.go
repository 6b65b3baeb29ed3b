package inflate

import (
	"bufio"
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

var errTimeout = errors.New("timeout")

// A stutterer gives few octets at a time, and a timeout before each.
type stutterer struct {
	data  []byte
	most  int
	ready bool
}

func (s *stutterer) Read(p []byte) (int, error) {
	if s.ready = !s.ready; s.ready {
		return 0, errTimeout
	}
	if len(s.data) == 0 {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), s.most)], s.data)
	s.data = s.data[n:]
	return n, nil
}

// read inflates what most octets of input at a time give, at most limit octets. whole is true
// if the stream had an end.
func read(stream []byte, most, limit int) (out []byte, whole bool, err error) {
	r := NewReader(bufio.NewReaderSize(&stutterer{data: stream, most: most}, 16))
	buf := make([]byte, 1+most*7)
	for len(out) < limit {
		n, err := r.Read(buf[:min(len(buf), limit-len(out))])
		out = append(out, buf[:n]...)
		if err != nil && !errors.Is(err, errTimeout) {
			return out, r.err == io.EOF, err
		}
	}
	return out, false, nil
}

// check compares what a Reader makes of a stream with what compress/flate does.
func check(t *testing.T, stream []byte, most int) {
	t.Helper()
	const limit = 1 << 20
	want, wantErr := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(stream)), limit))
	got, whole, err := read(stream, most, limit)
	switch {
	case len(want) == limit:
		if !bytes.Equal(got, want) {
			t.Errorf("the first %d octets differ", limit)
		}
	case wantErr == nil:
		if !whole || !bytes.Equal(got, want) {
			t.Errorf("got %d octets (%v), want %d and the end", len(got), err, len(want))
		}
	default: // compress/flate may have seen the fault some symbols earlier or later
		if n := min(len(got), len(want)); whole || !bytes.Equal(got[:n], want[:n]) {
			t.Errorf("got %d octets (%v), want %d that are the same, and %v", len(got), err, len(want), wantErr)
		}
	}
}

// deflate compresses parts with a flush after each. Without an end, more could follow.
func deflate(t testing.TB, level int, parts ...string) []byte {
	t.Helper()
	var b bytes.Buffer
	w, err := flate.NewWriter(&b, level)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range parts {
		if _, err := io.WriteString(w, p); err != nil {
			t.Fatal(err)
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	return b.Bytes()
}

// samples are texts with matches near and far, and some without any.
func samples() map[string]string {
	random := rand.New(rand.NewPCG(1, 2))
	noise := make([]byte, 100_000)
	for i := range noise {
		noise[i] = byte(random.Uint32())
	}
	var words strings.Builder
	for words.Len() < 300_000 {
		fmt.Fprintf(&words, "a%d UID FETCH %d (FLAGS)\r\n", words.Len(), random.IntN(1000))
	}
	return map[string]string{
		"empty": "", "short": "a1 NOOP\r\n", "run": strings.Repeat("a", 200_000), "noise": string(noise), "commands": words.String(),
		"far": string(noise[:window]) + string(noise[:window]) + string(noise[:window-1]) + string(noise[:100]),
	}
}

func TestSameAsFlate(t *testing.T) {
	for name, text := range samples() {
		for _, level := range []int{flate.HuffmanOnly, flate.NoCompression, flate.BestSpeed, flate.DefaultCompression} {
			stream := deflate(t, level, text, text[len(text)/2:], "")
			for _, end := range []string{"", "\x03\x00", "\x03\x00more", "\x07"} { // the end is an empty block; 7 begins a false one
				for _, most := range []int{1, 100, 5000} {
					t.Run(fmt.Sprintf("%s, level %d, %q, %d at a time", name, level, end, most), func(t *testing.T) {
						check(t, append(bytes.Clone(stream), end...), most)
					})
				}
			}
		}
	}
}

// What was flushed is there before anything is asked for that may never come.
func TestFlushedIsReadAtOnce(t *testing.T) {
	in, out := io.Pipe()
	r := NewReader(bufio.NewReader(in))
	for _, line := range []string{"a1 LOGIN\r\n", "a2 SELECT INBOX\r\n", "a3 SELECT INBOX\r\n", strings.Repeat("x", 4000)} {
		go func() { _, _ = out.Write(deflate(t, 6, line)) }() // the pipe is never closed
		got := make([]byte, len(line))
		if _, err := io.ReadFull(r, got); err != nil || string(got) != line {
			t.Fatalf("got %q, %v, want %q", got, err, line)
		}
	}
}

func TestPastGrowsWithTheStream(t *testing.T) {
	r := NewReader(bufio.NewReader(bytes.NewReader(deflate(t, 6, "a1 SELECT INBOX\r\n", "a2 IDLE\r\n"))))
	if _, err := io.ReadAll(r); err != nil {
		t.Fatal(err)
	}
	if n := cap(r.history.ring); n > 256 || r.block != nil {
		t.Errorf("%d octets are kept of 26, and the tables: %t", n, r.block != nil)
	}
	r = NewReader(bufio.NewReader(bytes.NewReader(deflate(t, 6, samples()["commands"]))))
	if _, err := io.ReadAll(r); err != nil {
		t.Fatal(err)
	}
	if n := cap(r.history.ring); n != window {
		t.Errorf("%d octets are kept of a long stream, want %d", n, window)
	}
}

func TestNonsense(t *testing.T) {
	for name, stream := range map[string]string{
		"type of block": "\x07", "stored length": "\x00\x01\x00\x00\x00", "match before the start of the stream": "\x03\x02",
		"text": "a2 NOOP\r\n",
	} {
		_, whole, err := read([]byte(stream), 100, 100)
		if whole || !errors.Is(err, covey.Invalid) {
			t.Errorf("%s: error %v, want Invalid", name, err)
		}
	}
}

func FuzzReader(f *testing.F) {
	for _, text := range samples() {
		for _, level := range []int{flate.HuffmanOnly, 0, 1, 6} {
			f.Add(deflate(f, level, text[:min(len(text), 3000)], "end"), uint8(3))
		}
	}
	f.Fuzz(func(t *testing.T, stream []byte, most uint8) { check(t, stream, 1+int(most)) })
}

func BenchmarkReader(b *testing.B) {
	text := samples()["commands"]
	stream := deflate(b, 6, text)
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		if _, err := io.Copy(io.Discard, NewReader(bufio.NewReader(bytes.NewReader(stream)))); err != nil {
			b.Fatal(err)
		}
	}
}
