package bench

import (
	"crypto/rand"
	"encoding/hex"
	"io"
	mrand "math/rand/v2"
	"strconv"
	"strings"
	"time"
)

// A body line is 76 bytes plus CRLF. Every 13th line (varyEvery) has bytes unique to the message.
// The other lines are copied from a template, starting at a random line. This defeats block
// deduplication in the file system or server, and costs little more than copying a fixed message.
const (
	lineSize      = 78
	varyEvery     = 13
	templateLines = 840 // 64 KiB
	alphabet      = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
)

// tokenPrefix starts the token that identifies a message. The run ID and message number follow it.
const tokenPrefix = "covey-bench-"

// newRunID returns a random ID that distinguishes this run's messages from those of other runs,
// even with the same seed.
func newRunID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // documented never to fail
	return hex.EncodeToString(b[:])
}

// newTemplate returns the random body text. Its first varyEvery lines are repeated at the end, so
// that copying a range of lines never has to wrap around.
func newTemplate(seed uint64) []byte {
	r := mrand.New(mrand.NewPCG(seed, 2))
	b := make([]byte, 0, (templateLines+varyEvery)*lineSize)
	for range templateLines {
		for range lineSize - 2 {
			b = append(b, alphabet[r.IntN(len(alphabet))])
		}
		b = append(b, "\r\n"...)
	}
	return append(b, b[:varyEvery*lineSize]...)
}

// A composer generates the messages of one worker. It is not safe for concurrent use.
type composer struct {
	size     int
	template []byte // shared with all composers
	top      string // the header up to the recipient
	middle   string // the header from the recipient to the token
	run      string
	rng      *mrand.PCG
	head     []byte
	line     [lineSize]byte
}

func newComposer(cfg Config, template []byte, run string, worker int) *composer {
	c := &composer{size: cfg.Size, template: template, run: run, rng: mrand.NewPCG(cfg.Seed, uint64(worker)+3)}
	c.setSender(cfg.From)
	c.middle = ">\r\nDate: " + time.Now().Format(time.RFC1123Z) +
		"\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=us-ascii\r\nSubject: " + tokenPrefix
	copy(c.line[:], template[:lineSize])
	return c
}

func (c *composer) setSender(from string) { c.top = "From: Bench <" + from + ">\r\nTo: <" }

// write writes message number n, addressed to the given recipient, and returns its size. It omits
// the final dot. No line begins with a dot.
func (c *composer) write(w io.Writer, n int64, to string) (int, error) {
	c.header(n, to)
	size := len(c.head)
	if _, err := w.Write(c.head); err != nil {
		return 0, err
	}
	need := max(c.size-size, 0)
	lines, rest := need/lineSize, need%lineSize
	start := int(c.rng.Uint64() % templateLines)
	for lines > 0 {
		k := min(lines, varyEvery)
		c.vary()
		if _, err := w.Write(c.line[:]); err != nil {
			return 0, err
		}
		if _, err := w.Write(c.template[start*lineSize : (start+k-1)*lineSize]); err != nil {
			return 0, err
		}
		start = (start + k) % templateLines
		lines -= k
	}
	if rest > 0 {
		rest = max(rest, 2)
		if _, err := w.Write(c.template[lineSize-rest : lineSize]); err != nil {
			return 0, err
		}
	}
	return size + need/lineSize*lineSize + rest, nil
}

func (c *composer) header(n int64, to string) {
	h := append(c.head[:0], c.top...)
	h = append(h, to...)
	h = append(h, c.middle...)
	h = appendToken(h, c.run, n)
	h = append(h, "\r\nMessage-ID: <"...)
	h = appendToken(h, c.run, n)
	c.head = append(h, "@bench.invalid>\r\n\r\n"...)
}

// vary overwrites the first 32 bytes of c.line with random ones.
func (c *composer) vary() {
	for i := 0; i < 32; i += 8 {
		v := c.rng.Uint64()
		for j := range 8 {
			c.line[i+j] = alphabet[v>>(8*j)&63]
		}
	}
}

func appendToken(b []byte, run string, n int64) []byte {
	b = append(b, run...)
	b = append(b, '-')
	b = strconv.AppendInt(b, n, 10)
	return append(b, '.') // so that token 1 is not a prefix of token 12
}

// findToken searches text for a token that contains the run ID, and returns its message number.
func findToken(text, run string) (n int64, ok bool) {
	_, rest, ok := strings.Cut(text, tokenPrefix+run+"-")
	if !ok {
		return 0, false
	}
	number, _, ok := strings.Cut(rest, ".")
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseInt(number, 10, 64)
	return n, err == nil && n >= 0
}
