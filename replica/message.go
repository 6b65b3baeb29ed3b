package replica

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// A Message is sent between two replicas of a group. It is a Raft message, a forwarded proposal, or
// the answer to one.
type Message struct {
	Group    covey.ShardID
	Message  *raftpb.Message // read-only, because it is shared with the log's cache
	Proposal *Proposal
	Answer   *Answer

	// Since distinguishes the incarnations of a replica. It is the index of the membership change
	// that added the follower in this term, or 0. The leader sets it and the follower echoes it.
	Since uint64
}

// A Proposal asks the leader of a term to propose a command on behalf of a follower.
type Proposal struct {
	Term uint64
	Data []byte // the entry's data; see the package comment
}

// An Answer is the leader's response to a Proposal.
type Answer struct {
	Term  uint64
	Nonce uint64     // identifies the proposal
	Index uint64     // log index of the proposal's entry, or 0 if it was rejected
	Kind  covey.Kind // reason for a rejection
	Text  string     // the reason as text, for logs
}

// Message encoding, version 1: a version byte; then for each message a kind byte (1 Raft, 2
// proposal, 3 answer), the group, and by kind:
//
//	1  since; the length-prefixed raftpb.Message protocol buffer without its entries;
//	   the number of entries; for each entry its type, term, index and length-prefixed data
//	2  term; length-prefixed data
//	3  term; nonce (8 bytes); index; error kind (1 byte); length-prefixed text
//
// Numbers are encoded as in internal/wire.
const (
	messagesVersion = 1

	kindRaft     = 1
	kindProposal = 2
	kindAnswer   = 3

	maxAnswerText = 512

	// frameBytes is the target size of a frame. A frame may exceed it by one message of up to
	// MaxCommand bytes.
	frameBytes = 1 << 20

	// copyBelow is the size below which data is copied instead of referenced.
	copyBelow = 1 << 10
)

// An encoder builds a frame as a list of parts, so that large data need not be copied.
type encoder struct {
	parts      [][]byte
	from       int    // offset in small at which the next part starts
	small      []byte // headers and copied data
	referenced int    // total size of the referenced data
}

func (e *encoder) data(p []byte) {
	e.small = wire.AppendUint(e.small, uint64(len(p)))
	if len(p) < copyBelow {
		e.small = append(e.small, p...)
		return
	}
	e.cut()
	e.parts = append(e.parts, p)
	e.referenced += len(p)
}

// cut ends the current part.
func (e *encoder) cut() {
	if n := len(e.small); n > e.from {
		e.parts = append(e.parts, e.small[e.from:n:n])
		e.from = n
	}
}

// EncodeMessages encodes at least one message, and as many as fit in a frame, and returns the rest.
// The concatenated parts form the input for ParseMessages. They reference the messages' data, which
// must not be modified afterwards.
func EncodeMessages(messages []Message) (parts [][]byte, rest []Message, err error) {
	e := encoder{small: append(make([]byte, 0, 512), messagesVersion)}
	for i, m := range messages {
		if i > 0 && e.referenced+len(e.small) >= frameBytes {
			rest = messages[i:]
			break
		}
		if err := e.message(m); err != nil {
			return nil, nil, fmt.Errorf("encode message: %w", err)
		}
	}
	e.cut()
	return e.parts, rest, nil
}

func (e *encoder) message(m Message) error {
	switch {
	case m.Message != nil:
		e.small = wire.AppendUint(append(e.small, kindRaft), uint64(m.Group))
		e.small = wire.AppendUint(e.small, m.Since)
		return e.raft(m.Message)
	case m.Proposal != nil:
		e.small = wire.AppendUint(append(e.small, kindProposal), uint64(m.Group))
		e.small = wire.AppendUint(e.small, m.Proposal.Term)
		e.data(m.Proposal.Data)
	case m.Answer != nil:
		a := m.Answer
		b := wire.AppendUint(append(e.small, kindAnswer), uint64(m.Group))
		b = wire.AppendUint(b, a.Term)
		b = binary.LittleEndian.AppendUint64(b, a.Nonce)
		b = wire.AppendUint(b, a.Index)
		b = append(b, byte(a.Kind))
		e.small = wire.AppendBytes(b, truncateText(a.Text))
	}
	return nil
}

func (e *encoder) raft(m *raftpb.Message) error {
	head := m
	if len(m.GetEntries()) > 0 {
		head = &raftpb.Message{
			Type: m.Type, To: m.To, From: m.From, Term: m.Term, LogTerm: m.LogTerm, Index: m.Index, Commit: m.Commit,
			Vote: m.Vote, Snapshot: m.Snapshot, Reject: m.Reject, RejectHint: m.RejectHint, Context: m.Context,
		}
	}
	e.small = wire.AppendUint(e.small, uint64(proto.Size(head)))
	b, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(e.small, head)
	if err != nil {
		return err
	}
	e.small = wire.AppendUint(b, uint64(len(m.GetEntries())))
	for _, entry := range m.GetEntries() {
		e.small = wire.AppendUint(e.small, uint64(entry.GetType()))
		e.small = wire.AppendUint(e.small, entry.GetTerm())
		e.small = wire.AppendUint(e.small, entry.GetIndex())
		e.data(entry.GetData())
	}
	return nil
}

// AppendSnapshotRequest appends the encoding of req: group, ID (8 bytes) and chunk.
func AppendSnapshotRequest(b []byte, req SnapshotRequest) []byte {
	b = wire.AppendUint(b, uint64(req.Group))
	b = binary.LittleEndian.AppendUint64(b, req.ID)
	return wire.AppendUint(b, req.Chunk)
}

// ParseSnapshotRequest decodes the output of AppendSnapshotRequest. It returns Corrupt for
// malformed input.
func ParseSnapshotRequest(b []byte) (SnapshotRequest, error) {
	r := wire.NewReader(b)
	id := r.Uint()
	if id > 1<<32-1 {
		r.Fail("group")
	}
	req := SnapshotRequest{Group: covey.ShardID(id), ID: r.Uint64(), Chunk: r.Uint()}
	if err := r.End(); err != nil {
		return SnapshotRequest{}, fmt.Errorf("snapshot request: %w", err)
	}
	return req, nil
}

func truncateText(s string) string { return s[:min(len(s), maxAnswerText)] }

// ParseMessages decodes the output of EncodeMessages. It returns Corrupt for malformed input.
// Memory use is proportional to len(b), because an entry takes at least four bytes. The messages
// reference b, which must not be modified afterwards.
func ParseMessages(b []byte) ([]Message, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != messagesVersion {
		return nil, covey.Errorf(covey.Corrupt, "messages have version %d, but this binary reads version %d", v, messagesVersion)
	}
	var messages []Message
	for r.Len() > 0 && r.Err() == nil {
		m, err := parseMessage(r)
		if err != nil {
			return nil, err
		}
		messages = append(messages, m)
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("messages: %w", r.Err())
	}
	return messages, nil
}

func parseMessage(r *wire.Reader) (Message, error) {
	kind, id := r.Byte(), r.Uint()
	if id > 1<<32-1 {
		r.Fail("group")
	}
	m := Message{Group: covey.ShardID(id)}
	switch kind {
	case kindRaft:
		m.Since = r.Uint()
		if err := parseRaft(r, &m); err != nil {
			return Message{}, err
		}
	case kindProposal:
		m.Proposal = &Proposal{Term: r.Uint(), Data: r.Bytes()}
	case kindAnswer:
		m.Answer = &Answer{Term: r.Uint(), Nonce: r.Uint64(), Index: r.Uint(), Kind: covey.Kind(r.Byte()), Text: truncateText(r.String())}
	default:
		r.Fail("message kind")
	}
	return m, r.Err()
}

func parseRaft(r *wire.Reader, m *Message) error {
	head := r.Bytes()
	if r.Err() != nil {
		return nil // the caller checks r.Err
	}
	m.Message = &raftpb.Message{}
	if err := proto.Unmarshal(head, m.Message); err != nil {
		return covey.Errorf(covey.Corrupt, "message: %w", err)
	}
	n := r.Count(4)
	if len(m.Message.GetEntries()) > 0 {
		r.Fail("entries in a message header")
	}
	if n == 0 || r.Err() != nil {
		return nil
	}
	m.Message.Entries = make([]*raftpb.Entry, 0, n)
	for range n {
		m.Message.Entries = append(m.Message.Entries, parseEntry(r))
	}
	return nil
}

// An entryStorage holds an entry and its pointer fields in one allocation.
type entryStorage struct {
	entry       raftpb.Entry
	typ         raftpb.EntryType
	term, index uint64
}

// parseEntry decodes an entry. Small data is copied, because the log caches entries and each would
// otherwise keep the whole frame alive.
func parseEntry(r *wire.Reader) *raftpb.Entry {
	typ := r.Uint()
	if typ > math.MaxInt32 {
		r.Fail("entry type")
	}
	e := &entryStorage{typ: raftpb.EntryType(typ), term: r.Uint(), index: r.Uint()}
	e.entry.Term, e.entry.Index = &e.term, &e.index
	if typ != 0 { // EntryNormal is the default
		e.entry.Type = &e.typ
	}
	if data := r.Bytes(); len(data) < copyBelow {
		e.entry.Data = bytes.Clone(data)
	} else {
		e.entry.Data = data
	}
	return &e.entry
}
