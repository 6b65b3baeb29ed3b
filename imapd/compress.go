package imapd

import (
	"bufio"
	"compress/flate"
	"strings"
	"sync"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey/internal/inflate"
	"github.com/covey-mail/covey/internal/relay"
)

// spareCommands is how far the number of compressed commands may exceed the number of bytes
// received. Only a stream crafted to keep the server busy compresses that well.
const spareCommands = 1000

// compress handles COMPRESS (RFC 4978). A second COMPRESS gets BAD, as section 3 requires. NO would
// apply only if TLS were compressing, which it never does here. Compression runs on the session's
// node, which also reduces traffic to a relaying node.
func (s *session) compress(c *command) error {
	c.sp()
	if name := c.atom(); c.err == nil && !strings.EqualFold(name, "DEFLATE") {
		c.fail(bad("Unknown compression mechanism"))
	}
	switch {
	case c.end() != nil:
		return c.err
	case s.deflate != nil:
		return &imap.Error{Type: imap.StatusResponseTypeBad, Code: "COMPRESSIONACTIVE", Text: "DEFLATE is already active"}
	case s.in.br.Buffered() > 0: // the buffered input may or may not be compressed
		return bad("Commands cannot be pipelined after COMPRESS")
	}
	s.compressNext = true
	return okay(relay.CompressionActive)
}

// startCompression enables compression in both directions.
func (s *session) startCompression() {
	s.compressNext = false
	s.deflate = &s.server.deflaters
	s.inflate = inflate.NewReader(s.in.br)
	s.in.br = bufio.NewReaderSize(s.inflate, readBuffer)
	s.compressedAt = s.commands
}

// compressionAbused reports whether the client has sent implausibly many commands for the
// compressed bytes received.
func (s *session) compressionAbused() bool {
	return s.inflate != nil && int64(s.commands-s.compressedAt) > s.inflate.Consumed()+spareCommands
}

// deflaters is a pool of compressors shared by all sessions. Each uses more than 1 MiB, so a
// session holds one only while it compresses a block of output, never while it waits for its
// client.
type deflaters struct{ pool sync.Pool } // of *deflater

type deflater struct {
	*flate.Writer
	out []byte
}

func (d *deflater) Write(p []byte) (int, error) {
	d.out = append(d.out, p...)
	return len(p), nil
}

// append compresses p and appends the result to b. The output has no back-references to earlier
// data and ends with a byte-aligned flush, so a session's blocks form one valid stream.
func (d *deflaters) append(b, p []byte) []byte {
	f, ok := d.pool.Get().(*deflater)
	if !ok {
		f = new(deflater)
		f.Writer, _ = flate.NewWriter(nil, flate.BestSpeed) // the level is valid
	}
	defer d.pool.Put(f)
	f.out = b
	f.Reset(f)
	_, _ = f.Writer.Write(p) // cannot fail, because f.Write never does
	_ = f.Flush()
	b, f.out = f.out, nil
	return b
}
