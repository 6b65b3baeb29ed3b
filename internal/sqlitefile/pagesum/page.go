// Package pagesum defines the checksums of SQLite pages, and verifies a database file without SQLite.
//
// A database with checksums has pages of 4,096 bytes, and reserves the last 12 bytes of each:
//
//	8 bytes  "CoveyCRC"
//	4 bytes  CRC32C of the rest of the page, with the page number as its initial value; big-endian
//
// Page 1 thus says twice that the file has checksums: in the header's count of reserved bytes, and in
// the marker at its end. Either is enough, so damage to one does not turn verification off.
//
// A checksum cannot reveal a lost write, which leaves an older version of the same page.
package pagesum

import (
	"encoding/binary"
	"hash/crc32"
)

// Sizes in bytes.
const (
	PageSize   = 4096
	Reserved   = 12
	HeaderSize = 100 // of the database header, at the start of page 1
)

const (
	marker       = "CoveyCRC"
	markerOffset = PageSize - Reserved
	sumOffset    = markerOffset + len(marker)
)

// The database header; see https://sqlite.org/fileformat2.html.
const (
	magic           = "SQLite format 3\x00"
	pageSizeOffset  = 16
	reservedOffset  = 20
	pageCountOffset = 28
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Format says whether a database has checksums.
type Format uint8

// The formats.
const (
	Unknown Format = iota // page 1 is damaged, or has not been read
	Plain
	Checksummed
)

// FormatOf returns the format of the database that starts with the given page.
func FormatOf(first []byte) Format {
	if len(first) < HeaderSize {
		return Unknown
	}
	marked := len(first) >= PageSize && string(first[markerOffset:sumOffset]) == marker
	switch {
	case marked || first[reservedOffset] == Reserved:
		return Checksummed
	case string(first[:len(magic)]) == magic && first[reservedOffset] == 0:
		return Plain
	}
	return Unknown
}

// Set fills the reserved bytes of the page that is stored at the given offset of its file.
func Set(page *[PageSize]byte, offset int64) {
	copy(page[markerOffset:], marker)
	binary.BigEndian.PutUint32(page[sumOffset:], checksum(page, offset))
}

// Valid reports whether a page is as Set left it for the same offset.
func Valid(page *[PageSize]byte, offset int64) bool {
	// Without the marker, a zeroed page would be valid at one offset.
	return string(page[markerOffset:sumOffset]) == marker && binary.BigEndian.Uint32(page[sumOffset:]) == checksum(page, offset)
}

func checksum(page *[PageSize]byte, offset int64) uint32 {
	return crc32.Update(pageNumber(offset), castagnoli, page[:sumOffset])
}

func pageNumber(offset int64) uint32 { return uint32(offset/PageSize + 1) }

// EmptyDatabase returns a database file with checksums and no tables, in WAL mode. No pragma makes
// SQLite reserve bytes in a new file.
func EmptyDatabase() []byte {
	const (
		walVersion = 2
		tableLeaf  = 13
	)
	page := new([PageSize]byte)
	copy(page[:], magic)
	binary.BigEndian.PutUint16(page[pageSizeOffset:], PageSize)
	copy(page[pageSizeOffset+2:], []byte{walVersion, walVersion, Reserved, 64, 32, 32}) // the last three are fixed
	binary.BigEndian.PutUint32(page[pageCountOffset:], 1)
	page[HeaderSize] = tableLeaf
	binary.BigEndian.PutUint16(page[HeaderSize+5:], markerOffset) // where its cells start
	Set(page, 0)
	return page[:]
}
