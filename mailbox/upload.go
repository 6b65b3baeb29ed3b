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

// abortTimeout bounds how long the end of a broken upload may take.
const abortTimeout = 5 * time.Second

// An Upload takes in one message for one or more shards: it reads it once, makes
// the summary on the way, and sends what does not fit one command ahead in
// chunks. It is for one goroutine.
//
//	up := s.NewUpload(shards, header)
//	defer up.Close()
//	err := up.ReadFrom(ctx, data)
//	… propose a command with up.Body() and up.Summary() to each shard …
//	up.Keep()
type Upload struct {
	s         *Service
	shards    []covey.ShardID
	failed    map[covey.ShardID]error // those that could not take a chunk; nil: none
	id        covey.DeliveryID
	admission *Admission // nil until Use or ReadFrom
	parsing   int64      // bytes reserved for a parser that has outgrown parserAllowance
	scratch   *scratch   // nil once closed
	buf       []byte     // the part of the message not sent yet, starting with the header put in front
	held      *[]byte    // the pooled buffer that buf is in
	spare     *[]byte    // a second one, filled while the first is sent; nil: none
	read      int        // how much of buf the parser has taken
	body      storage.Body
	summary   *message.Summary
	ctx       context.Context // of the running ReadFrom
	src       io.Reader
	sending   chan error // not nil: a chunk is on its way, and its outcome comes here
	keep      bool
}

// scratch is the state of an upload that the next one can reuse.
type scratch struct {
	parser message.Parser
	sum    hash.Hash
}

func newScratch() any { return &scratch{sum: sha256.New()} }

// NewUpload begins the upload of a message that starts with header, which may be
// nil and is not kept.
func (s *Service) NewUpload(shards []covey.ShardID, header []byte) *Upload {
	u := &Upload{s: s, shards: shards, id: s.cfg.Uploads.Next(), scratch: s.scratch.Get().(*scratch)}
	u.scratch.sum.Reset()
	u.buf = header
	u.resize(max(firstBuffer, len(header)))
	return u
}

// Use makes the upload run on an admission that the caller obtained earlier; Close releases it.
// Without one, ReadFrom waits for its own.
func (u *Upload) Use(a *Admission) { u.admission = a }

// resize moves buf to a buffer of size bytes.
func (u *Upload) resize(size int) {
	next := u.s.buffers.Get(size)
	u.buf = append((*next)[:0:size], u.buf...)
	if u.held != nil {
		u.s.buffers.Put(u.held)
	}
	u.held = next
}

// ID returns the delivery id that the upload's commands carry.
func (u *Upload) ID() covey.DeliveryID { return u.id }

// ReadFrom reads r to its end. An error of r is returned as it is; if no shard could
// take a chunk, its error says so by its Kind. One that could not is left out from
// then on, as Err says.
func (u *Upload) ReadFrom(ctx context.Context, r io.Reader) error {
	if u.admission == nil {
		var err error
		if u.admission, err = u.s.Admit(ctx); err != nil {
			return err
		}
	}
	u.ctx, u.src = ctx, r
	err := u.readAll()
	if serr := u.sent(); err == nil {
		err = serr
	}
	return err
}

func (u *Upload) readAll() error {
	summary, err := u.scratch.parser.Parse(parserSide{u})
	if err != nil {
		return err
	}
	u.admission.endTurn()
	u.summary = summary
	u.body.Size += int64(len(u.buf))
	if u.body.Chunks == 0 {
		u.body.Inline = u.buf
		return nil
	}
	u.body.Upload = u.id
	if len(u.buf) == 0 {
		return nil // it ended with a chunk
	}
	return u.send()
}

// parserSide is the message as the parser reads it; reading drives the upload.
type parserSide struct{ u *Upload }

// Read implements io.Reader.
func (p parserSide) Read(b []byte) (int, error) {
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

// makeRoom gives a full buf space for more: it grows it or sends it as a chunk. When memory is
// scarce the chunks are shorter, so an upload that has begun never waits for buffers.
func (u *Upload) makeRoom() error {
	switch size := cap(u.buf); {
	case size < shortChunk:
		u.resize(min(2*size, shortChunk))
	case size < storage.ChunkSize && u.admission.growIfAmple(storage.ChunkSize-shortChunk):
		u.resize(storage.ChunkSize)
	default:
		u.admission.renewTurn(stallTimeout)
		defer u.admission.renewTurn(turnTimeout)
		u.body.Size += int64(len(u.buf))
		if err := u.send(); err != nil {
			return err
		}
		if u.spare == nil && size >= storage.ChunkSize && u.admission.growIfAmple(storage.ChunkSize) {
			u.spare = u.s.buffers.Get(storage.ChunkSize)
		}
		if u.spare == nil {
			return u.sent() // before buf is overwritten
		}
		u.held, u.spare = u.spare, u.held
		u.buf = (*u.held)[:0:storage.ChunkSize]
	}
	return nil
}

// coverParser reserves what the parser holds beyond its allowance. A few kilobytes of input can
// describe thousands of parts.
func (u *Upload) coverParser() error {
	more := int64(u.scratch.parser.Footprint()) - parserAllowance - u.parsing
	if more <= 0 {
		return nil
	}
	u.parsing += more
	return u.admission.Extend(more)
}

// fill reads more of the message into buf.
func (u *Upload) fill() error {
	if err := u.coverParser(); err != nil {
		return err
	}
	if len(u.buf) == cap(u.buf) {
		if err := u.makeRoom(); err != nil {
			return err
		}
	}
	n, err := u.src.Read(u.buf[len(u.buf):cap(u.buf)])
	u.scratch.sum.Write(u.buf[len(u.buf) : len(u.buf)+n])
	u.buf = u.buf[:len(u.buf)+n]
	if n > 0 {
		return nil // an error beside data comes again
	}
	if err == nil {
		err = io.ErrNoProgress
	}
	return err
}

// send has buf proposed as the next chunk, once the one before is done: at most one
// is on its way, while the next is read. Nothing is sent any more when no shard
// could take the one before.
func (u *Upload) send() error {
	if err := u.sent(); err != nil {
		return err
	}
	chunk := storage.Chunk{Upload: u.id, N: u.body.Chunks, Time: u.s.cfg.Now(), Data: u.buf}
	ctx, done := u.ctx, make(chan error, 1)
	u.sending = done
	go func() { done <- u.propose(ctx, chunk) }() // sent waits for it
	u.body.Chunks++
	u.buf, u.read = u.buf[:0], 0
	return nil
}

// propose proposes a chunk to every shard that has all before it. The error is of
// one of the shards if none has. failed is its own meanwhile.
func (u *Upload) propose(ctx context.Context, c storage.Chunk) error {
	var failed error
	for _, id := range u.shards {
		if u.failed[id] != nil {
			continue
		}
		_, err := u.s.Insist(ctx, id, c)
		if err == nil {
			continue
		}
		if u.failed == nil {
			u.failed = make(map[covey.ShardID]error)
		}
		u.failed[id], failed = err, err
	}
	if len(u.failed) == len(u.shards) {
		return failed
	}
	return nil
}

// sent waits for the chunk that is on its way, if there is one, and returns what
// became of it.
func (u *Upload) sent() error {
	if u.sending == nil {
		return nil
	}
	err := <-u.sending
	u.sending = nil
	return err
}

// Err returns why a shard does not have all of the body, after ReadFrom; no command
// there can refer to it.
func (u *Upload) Err(shard covey.ShardID) error { return u.failed[shard] }

// Summary returns the summary of the message, after ReadFrom.
func (u *Upload) Summary() *message.Summary { return u.summary }

// Body returns the body for the command that refers to it, after ReadFrom. It
// aliases the upload's memory and is good until Close.
func (u *Upload) Body() storage.Body { return u.body }

// Sum returns the SHA-256 of what was read, without the header put in front. It is
// asked for before Close.
func (u *Upload) Sum() (sum [sha256.Size]byte) {
	u.scratch.sum.Sum(sum[:0])
	return sum
}

// Keep says that a command now refers to the chunks.
func (u *Upload) Keep() { u.keep = true }

// Close ends the upload and drops the chunks unless Keep was called; if that does
// not succeed they expire by themselves. Later calls do nothing.
func (u *Upload) Close() {
	if u.scratch == nil {
		return
	}
	_ = u.sent() // it holds on to the memory; ReadFrom has told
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
