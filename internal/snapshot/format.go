package snapshot

// The snapshot format, version 1, as sent between nodes. All numbers are little endian, and
// checksums are CRC32C (Castagnoli).
//
// Chunk n holds bytes n*payload to (n+1)*payload of the stream. Only the last chunk is shorter.
//
//	 0  8  random ID of the snapshot, so that chunks of another are rejected
//	 8  8  n
//	16  4  checksum of bytes 0 to 16 and the payload
//	20     payload, at most 1 MiB minus 20
//
// Stream: header, database, pieces, trailer.
//
// Header:
//
//	 0  8  "CoveyCpy"
//	 8  4  version, 1
//	12  4  Raft group
//	16  8  index of the last command in the snapshot
//	24  8  running hash of the state; 0 if it has none
//	32  8  size of the database
//	40  8  number of pieces
//	48  8  total size of the pieces
//	56  8  0
//
// Database: a fully checkpointed SQLite file. The receiver replaces the contents that are specific
// to the sender (body locations, installed snapshots).
//
// Piece: data that the database refers to but does not contain. The state machine derives the
// identity and order of the pieces from the database.
//
//	0  1  type: 1 intact; 2 corrupt at the sender, in which case the data is
//	      whatever was found, or zeros
//	1  4  length, 1 to 256 KiB
//	5     data
//
// Trailer:
//
//	0  1  3
//	1  4  checksum of the database

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

const (
	magic       = "CoveyCpy"
	version     = 1
	headerSize  = 64
	chunkHeader = 20
	payloadSize = ChunkSize - chunkHeader
	pieceHeader = 5
	endSize     = pieceHeader
	endMark     = 3
)

// PieceSize is the maximum size of a piece, in bytes.
const PieceSize = 256 << 10

// PieceOverhead is the number of bytes that a piece adds to the stream in addition to its data.
const PieceOverhead = pieceHeader

// Limits that a reader enforces.
const (
	maxDatabase = 1 << 40
	maxPieces   = 1 << 40 // number of pieces
	maxBytes    = 1 << 50 // total size of the pieces
)

// A Condition records whether a piece is intact. The values are part of the stream format.
type Condition uint8

const (
	Intact  Condition = 1
	Corrupt Condition = 2 // the checksum already failed at the sender
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Header describes the contents of a stream.
type Header struct {
	Group      covey.ShardID
	Index      uint64 // index of the last command included
	Hash       uint64 // running hash of the state; 0 if it has none
	Database   int64  // size in bytes
	Pieces     int64  // count
	PieceBytes int64
}

// Size returns the length of the stream.
func (h *Header) Size() int64 {
	return headerSize + h.Database + h.Pieces*pieceHeader + h.PieceBytes + endSize
}

// validate checks that the sizes in a header are plausible.
func (h *Header) validate() error {
	if h.Database < 1 || h.Database > maxDatabase || h.Pieces < 0 || h.Pieces > maxPieces ||
		h.PieceBytes < h.Pieces || h.PieceBytes > maxBytes || (h.PieceBytes+PieceSize-1)/PieceSize > h.Pieces {
		return covey.Errorf(covey.Corrupt, "invalid snapshot header: database of %d bytes, %d pieces totaling %d bytes", h.Database, h.Pieces, h.PieceBytes)
	}
	return nil
}

func (h *Header) encode() []byte {
	le := binary.LittleEndian
	b := append(make([]byte, 0, headerSize), magic...)
	b = le.AppendUint32(b, version)
	b = le.AppendUint32(b, uint32(h.Group))
	for _, v := range []uint64{h.Index, h.Hash, uint64(h.Database), uint64(h.Pieces), uint64(h.PieceBytes), 0} {
		b = le.AppendUint64(b, v)
	}
	return b
}

func parseHeader(b []byte) (Header, error) {
	r := wire.NewReader(b)
	if string(r.Raw(len(magic))) != magic {
		return Header{}, covey.Errorf(covey.Corrupt, "not a snapshot")
	}
	if v := r.Uint32(); v != version {
		return Header{}, covey.Errorf(covey.Corrupt, "snapshot has format version %d, but this binary reads version %d", v, version)
	}
	h := Header{
		Group: covey.ShardID(r.Uint32()), Index: r.Uint64(), Hash: r.Uint64(),
		Database: int64(r.Uint64()), Pieces: int64(r.Uint64()), PieceBytes: int64(r.Uint64()),
	}
	if r.Uint64() != 0 {
		r.Fail("snapshot header")
	}
	if err := r.End(); err != nil {
		return Header{}, err
	}
	return h, h.validate()
}

// AppendPieceHeader appends the header for a piece of n bytes.
func AppendPieceHeader(b []byte, c Condition, n int) []byte {
	return binary.LittleEndian.AppendUint32(append(b, byte(c)), uint32(n))
}

func appendEnd(b []byte, sum uint32) []byte {
	return binary.LittleEndian.AppendUint32(append(b, endMark), sum)
}

// fillChunkHeader writes the header of chunk n. The payload must already be in b.
func fillChunkHeader(b []byte, id, n uint64) {
	le := binary.LittleEndian
	le.PutUint64(b, id)
	le.PutUint64(b[8:], n)
	le.PutUint32(b[16:], chunkChecksum(b))
}

func chunkChecksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[:16], castagnoli), castagnoli, b[chunkHeader:])
}

// parseChunk returns a chunk's payload, snapshot ID and chunk number.
func parseChunk(b []byte) (payload []byte, id, n uint64, err error) {
	if len(b) <= chunkHeader || len(b) > ChunkSize {
		return nil, 0, 0, covey.Errorf(covey.Corrupt, "chunk of %d bytes", len(b))
	}
	le := binary.LittleEndian
	if le.Uint32(b[16:]) != chunkChecksum(b) {
		return nil, 0, 0, covey.Errorf(covey.Corrupt, "chunk does not match its checksum")
	}
	return b[chunkHeader:], le.Uint64(b), le.Uint64(b[8:]), nil
}
