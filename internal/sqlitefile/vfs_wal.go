package sqlitefile

import (
	"encoding/binary"
	"hash/crc32"
	"unsafe"

	"modernc.org/libc"
	lib "modernc.org/sqlite/lib"

	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
)

// A WAL is a header followed by frames. Each frame is a header followed by a page.
const (
	walHeaderSize   = 32
	frameHeaderSize = 24
	frameSize       = frameHeaderSize + pageSize
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A frameSum has the checksums of one frame. They are kept in memory: SQLite verifies its own only when
// it recovers the WAL, and has already computed them over the reserved bytes when it writes a page.
type frameSum struct{ header, page uint32 }

func sumOfFrame(frame []byte) frameSum {
	return frameSum{crc32.Checksum(frame[:frameHeaderSize], castagnoli), crc32.Checksum(frame[frameHeaderSize:], castagnoli)}
}

// walState describes the frames that were written or recovered since the WAL was last restarted.
type walState struct {
	sums             uintptr // an array of frameSum in SQLite's memory
	frames, capacity int64
	verified         bool // by beforeCheckpoint, with no write since
	retired          bool // by afterCheckpoint
}

func (w *walState) sum(frame int64) *frameSum {
	return &unsafe.Slice(at[frameSum](w.sums), w.frames)[frame]
}

// extend makes sure that a frame has a frameSum. Frames are added in order.
func (w *walState) extend(tls *libc.TLS, frame int64) int32 {
	if frame > w.frames {
		return lib.SQLITE_MISUSE
	}
	if frame == w.capacity {
		capacity := max(2*w.capacity, 64)
		sums := lib.Xsqlite3_realloc64(tls, w.sums, uint64(capacity)*uint64(unsafe.Sizeof(frameSum{})))
		if sums == 0 {
			return lib.SQLITE_NOMEM
		}
		w.sums = sums
		w.capacity = capacity
	}
	w.frames = max(w.frames, frame+1)
	return lib.SQLITE_OK
}

// locateFrame returns the frame that contains an offset, and the offset within that frame.
func locateFrame(offset int64) (frame, within int64) {
	return (offset - walHeaderSize) / frameSize, (offset - walHeaderSize) % frameSize
}

func (f *file) initWAL(database uintptr) {
	f.methods.FxRead = cFunc(walRead)
	f.methods.FxWrite = cFunc(walWrite)
	f.methods.FxClose = cFunc(walClose)
	f.partner = database
	fileOf(database).partner = f.handle
}

func walClose(tls *libc.TLS, handle uintptr) int32 {
	f := fileOf(handle)
	fileOf(f.partner).partner = 0
	lib.Xsqlite3_free(tls, f.wal.sums)
	return goFunc(walClose, f.inner.FxClose)(tls, handle)
}

func walRead(tls *libc.TLS, handle, buf uintptr, n int32, offset int64) int32 {
	f := fileOf(handle)
	database := fileOf(f.partner)
	if database.format == pagesum.Plain || n <= walHeaderSize {
		return f.read(tls, buf, n, offset)
	}
	if rc := f.readFull(tls, buf, n, offset); rc != lib.SQLITE_OK {
		return rc
	}
	data := bytesAt(buf, n)
	frame, _ := locateFrame(offset)
	if n == frameSize {
		return f.wal.checkWholeFrame(tls, frame, data)
	}
	if frame >= f.wal.frames || f.wal.sum(frame).page != crc32.Checksum(data, castagnoli) {
		return resultBadFrame
	}
	if database.format == pagesum.Unknown {
		return f.learnFromFrame(tls, data, offset)
	}
	return lib.SQLITE_OK
}

// learnFromFrame sets the database's format if the page at the given offset of the WAL is page 1.
func (f *file) learnFromFrame(tls *libc.TLS, page []byte, offset int64) int32 {
	header := tls.Alloc(frameHeaderSize)
	defer tls.Free(frameHeaderSize)
	if rc := f.readFull(tls, header, frameHeaderSize, offset-frameHeaderSize); rc != lib.SQLITE_OK {
		return rc
	}
	if binary.BigEndian.Uint32(bytesAt(header, frameHeaderSize)) == 1 {
		fileOf(f.partner).learnFormat(page)
	}
	return lib.SQLITE_OK
}

// checkWholeFrame handles a frame that was read with its header. SQLite reads a known frame to renew its
// own checksum. It reads a new one during recovery, and then verifies it itself.
func (w *walState) checkWholeFrame(tls *libc.TLS, frame int64, data []byte) int32 {
	sum := sumOfFrame(data)
	if frame < w.frames && *w.sum(frame) != sum {
		return resultBadFrame
	}
	if rc := w.extend(tls, frame); rc != lib.SQLITE_OK {
		return rc
	}
	*w.sum(frame) = sum
	return lib.SQLITE_OK
}

func walWrite(tls *libc.TLS, handle, buf uintptr, n int32, offset int64) int32 {
	f := fileOf(handle)
	w := &f.wal
	if fileOf(f.partner).format == pagesum.Plain {
		return f.write(tls, buf, n, offset)
	}
	w.verified = false
	if offset == 0 { // the WAL restarts
		w.frames = 0
		w.retired = false
		return f.write(tls, buf, n, offset)
	}
	frame, within := locateFrame(offset)
	isHeader := within == 0 && n == frameHeaderSize
	isPage := within == frameHeaderSize && n == pageSize
	if w.retired || !(isHeader || isPage) {
		return lib.SQLITE_MISUSE
	}
	if rc := w.extend(tls, frame); rc != lib.SQLITE_OK {
		return rc
	}
	if rc := f.write(tls, buf, n, offset); rc != lib.SQLITE_OK {
		w.frames = frame // SQLite rolls back the transaction, which includes all later frames
		return rc
	}
	sum := crc32.Checksum(bytesAt(buf, n), castagnoli)
	if isHeader {
		w.sum(frame).header = sum
	} else {
		w.sum(frame).page = sum
	}
	return lib.SQLITE_OK
}

// beforeCheckpoint verifies all frames before the first is copied to the database. A checkpoint that
// stopped halfway could never be completed, because recovery ends at the damaged frame. That would leave
// a mix of old and new pages, all with valid checksums.
func (f *file) beforeCheckpoint(tls *libc.TLS) int32 {
	const batch = 15 // frames per read; just under 64 KiB
	w := &f.wal
	if w.verified {
		return lib.SQLITE_OK
	}
	buf := lib.Xsqlite3_malloc(tls, batch*frameSize)
	if buf == 0 {
		return lib.SQLITE_NOMEM
	}
	defer lib.Xsqlite3_free(tls, buf)
	for first := int64(0); first < w.frames; first += batch {
		count := min(batch, w.frames-first)
		if rc := f.readFull(tls, buf, int32(count*frameSize), walHeaderSize+first*frameSize); rc != lib.SQLITE_OK {
			return rc
		}
		for i := range count {
			if *w.sum(first + i) != sumOfFrame(bytesAt(buf+uintptr(i*frameSize), frameSize)) {
				return resultBadFrame
			}
		}
	}
	w.verified = true
	return lib.SQLITE_OK
}

// afterCheckpoint clears the header of a WAL whose pages are all durable in the database. Recovery after
// a crash would use the frames again and, if one was damaged, put only the older ones over newer pages.
// SQLite writes a new header before the next frame.
func (f *file) afterCheckpoint(tls *libc.TLS) {
	zeros := tls.Alloc(walHeaderSize)
	defer tls.Free(walHeaderSize)
	clear(bytesAt(zeros, walHeaderSize))
	f.wal.retired = true
	_ = f.write(tls, zeros, walHeaderSize, 0) // the checkpoint is complete either way
}
