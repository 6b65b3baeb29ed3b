package seglog

// An Extent locates a range of bytes in this node's log. It is meaningless on other nodes.
type Extent struct {
	Segment uint64 // number of the segment file
	Offset  uint32 // of the first byte, from the start of the file
	Length  uint32 // in bytes
	Sum     uint32 // CRC32C (Castagnoli) of the bytes; 0 if unknown, and then not checked
}

// A Command is a committed command of a Raft group and its location in the log.
type Command struct {
	Index uint64
	Data  []byte // read-only, and valid only while it is being applied
	Place Extent // location of Data; Sum is not set
}
