package mailbox

import (
	"context"
	"crypto/sha256"
	"hash"
	"io"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// abortTimeout bounds the cleanup of a failed upload.
const abortTimeout = 5 * time.Second

// An Upload receives one message for one or more shards. It reads the message once and
// builds its summary while reading. A message too large for one command is sent ahead in
// chunks. An Upload is not safe for concurrent use.
//
//	up := s.NewUpload(shards, header)
//	defer up.Close()
//	err := up.ReadFrom(ctx, data)
//	… propose a command with up.Body() and up.Summary() to each shard …
//	up.Keep()
type Upload struct {
	s         *Service
	shards    []covey.ShardID
	failed    map[covey.ShardID]error // shards that failed to store a chunk
	id        covey.DeliveryID
	admission *Admission // nil until Use or ReadFrom
	parsing   int64      // bytes reserved for the parser beyond parserAllowance
	scratch   *scratch   // nil after Close
	buf       []byte     // unsent data, starting with the prepended header
	held      *[]byte    // the pooled buffer behind buf
	spare     *[]byte    // optional second buffer, filled while the first is sent
	read      int        // bytes of buf consumed by the parser
	body      storage.Body
	summary   *message.Summary
	ctx       context.Context // of the ReadFrom call in progress
	src       io.Reader
	window    window
	keep      bool
}

// scratch holds the state that is reused between uploads.
type scratch struct {
	parser message.Parser
	sum    hash.Hash
}

func newScratch() any { return &scratch{sum: sha256.New()} }

// NewUpload starts an upload. The header, which may be nil, is copied and prepended to the message.
func (s *Service) NewUpload(shards []covey.ShardID, header []byte) *Upload {
	u := &Upload{s: s, shards: shards, id: s.cfg.Uploads.Next(), scratch: s.scratch.Get().(*scratch)}
	u.scratch.sum.Reset()
	u.buf = header
	u.resize(max(firstBuffer, len(header)))
	return u
}

// Use gives the upload an Admission that the caller obtained earlier; Close releases it. If Use is
// not called, ReadFrom calls Admit itself.
func (u *Upload) Use(a *Admission) { u.admission = a }

// resize moves buf to a new buffer of the given size.
func (u *Upload) resize(size int) {
	next := u.s.buffers.Get(size)
	u.buf = append((*next)[:0:size], u.buf...)
	if u.held != nil {
		u.s.buffers.Put(u.held)
	}
	u.held = next
}

// ID returns the delivery ID used in the upload's commands.
func (u *Upload) ID() covey.DeliveryID { return u.id }

// ReadFrom reads r until EOF. An error from r is returned unchanged. A shard that fails to store a
// chunk is skipped from then on; see Err. If all shards fail, ReadFrom returns one of their errors.
func (u *Upload) ReadFrom(ctx context.Context, r io.Reader) error {
	if u.admission == nil {
		var err error
		if u.admission, err = u.s.Admit(ctx); err != nil {
			return err
		}
	}
	u.ctx, u.src = ctx, r
	err := u.readAll()
	if serr := u.awaitChunks(); err == nil {
		err = serr
	}
	return err
}

func (u *Upload) readAll() error {
	summary, err := u.scratch.parser.Parse(parserInput{u})
	if err != nil {
		return err
	}
	u.admission.releaseSlot()
	u.summary = summary
	u.body.Size += int64(len(u.buf))
	if u.body.Chunks == 0 {
		u.body.Inline = u.buf
		return nil
	}
	u.body.Upload = u.id
	if len(u.buf) == 0 {
		return nil // the message ended on a chunk boundary
	}
	_, err = u.send()
	return err
}

// parserInput feeds the message to the parser. Reading from it drives the upload.
type parserInput struct{ u *Upload }

func (p parserInput) Read(b []byte) (int, error) {
	u := p.u
	if u.read == len(u.buf) {
		if err := u.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(b, u.buf[u.read:])
	u.read += n
	return n, nil
}

// growOrFlush frees space in a full buf by growing it or sending it as a chunk. When memory is
// scarce the chunks are shorter, so an upload that has started never waits for buffers.
func (u *Upload) growOrFlush() error {
	if cap(u.buf) >= minChunkSize {
		u.admission.markLarge(u.ctx, u.s.cfg.UploadTurns)
	}
	switch size := cap(u.buf); {
	case size < minChunkSize:
		u.resize(min(2*size, minChunkSize))
	case size < storage.ChunkSize && u.admission.growIfAmple(storage.ChunkSize-minChunkSize):
		u.resize(storage.ChunkSize)
	default:
		u.admission.renewSlot(stallTimeout)
		defer u.admission.renewSlot(slotTimeout)
		u.body.Size += int64(len(u.buf))
		if copied, err := u.send(); copied || err != nil {
			return err
		}
		if u.spare == nil && size >= storage.ChunkSize && u.admission.growIfAmple(storage.ChunkSize) {
			u.spare = u.s.buffers.Get(storage.ChunkSize)
		}
		if u.spare == nil {
			return u.awaitChunks() // before buf is overwritten
		}
		u.held, u.spare = u.spare, u.held
		u.buf = (*u.held)[:0:storage.ChunkSize]
	}
	return nil
}

// reserveParserMemory reserves any memory that the parser uses beyond parserAllowance. A few
// kilobytes of input can describe thousands of MIME parts.
func (u *Upload) reserveParserMemory() error {
	more := int64(u.scratch.parser.Footprint()) - parserAllowance - u.parsing
	if more <= 0 {
		return nil
	}
	u.parsing += more
	return u.admission.Extend(more)
}

// fill reads more of the message into buf.
func (u *Upload) fill() error {
	if err := u.reserveParserMemory(); err != nil {
		return err
	}
	if len(u.buf) == cap(u.buf) {
		if err := u.growOrFlush(); err != nil {
			return err
		}
	}
	n, err := u.src.Read(u.buf[len(u.buf):cap(u.buf)])
	u.scratch.sum.Write(u.buf[len(u.buf) : len(u.buf)+n])
	u.buf = u.buf[:len(u.buf)+n]
	if n > 0 {
		return nil // an error returned with data recurs on the next read
	}
	if err == nil {
		err = io.ErrNoProgress
	}
	return err
}

// Err returns the error that kept a shard from storing the whole body, or nil. After an error, no
// command in that shard can refer to the body. Call it after ReadFrom.
func (u *Upload) Err(shard covey.ShardID) error { return u.failed[shard] }

// Summary returns the message's summary. Call it after ReadFrom.
func (u *Upload) Summary() *message.Summary { return u.summary }

// Body returns the body reference to put in a command. Call it after ReadFrom. It aliases the
// upload's memory and is valid until Close.
func (u *Upload) Body() storage.Body { return u.body }

// Sum returns the SHA-256 hash of the data read, excluding the prepended header. Call it before
// Close.
func (u *Upload) Sum() (sum [sha256.Size]byte) {
	u.scratch.sum.Sum(sum[:0])
	return sum
}

// Keep records that a command refers to the chunks, so Close must not delete them.
func (u *Upload) Keep() { u.keep = true }

// Close ends the upload and deletes its chunks unless Keep was called. If deletion fails, they
// expire later. Further calls do nothing.
func (u *Upload) Close() {
	if u.scratch == nil {
		return
	}
	_ = u.awaitChunks() // a chunk may still use the buffer; ReadFrom has reported any error
	u.s.scratch.Put(u.scratch)
	u.s.buffers.Put(u.held)
	if u.spare != nil {
		u.s.buffers.Put(u.spare)
	}
	u.admission.Release()
	u.scratch, u.buf, u.held, u.spare, u.body.Inline = nil, nil, nil, nil, nil
	if u.keep || u.body.Chunks == 0 {
		return
	}
	u.s.abort(u.id, u.shards...)
}
