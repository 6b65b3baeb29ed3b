// Package transfer moves mail into and out of shards in bulk, for backup, restore, import and
// export.
//
// A Client turns each operation into requests of about a megabyte, and a Server answers them on the
// shard's leader. The Client is independent of how requests travel. The covey command sends them
// over the admin socket, so it reads and writes files with the operator's permissions, and any node
// forwards them to the leader. The Server keeps no state between requests, so an operation
// continues when the leader changes.
package transfer

import (
	"bytes"
	"encoding/gob"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// An op is the first byte of a request. It is followed by the request's fields in gob encoding, and
// then by any message data, which is not encoded to avoid copying it. A response has the same form
// without the first byte. Nodes of different versions exchange these values: add new ones at the
// end, and never rename a field.
type op byte

const (
	opFingerprints op = iota + 1
	opFolders
	opUIDs
	opMessages
	opRecords
	opQueue
	opOutgoing
	opBodies
	opUploadID
	opApply
	opRetained
	opRetaining
	opAccountChanges
	opBackupMark
	opScheduledCopy
	opLostShard // followed by another request; see Client.ForLostShards
	opMoves
	opMoveState
	opMoveSource
	opMovePage
	opMovedBodies
	opMissingBodies
	opScriptCatalog
	opSalvage
)

// MaxRequest is the size limit of a request, in bytes.
const MaxRequest = 8 << 20

// Page sizes. They keep a request or response to a few megabytes at most.
const (
	pageBytes        = 1 << 20 // message data
	pageFingerprints = 16384
	pageMessages     = 1024
	pageRecords      = 128
	pageQueued       = 256  // deliveries, or outbound recipients
	pageCommands     = 1024 // per opApply
)

type fingerprintsRequest struct{ After covey.AccountID }

type foldersRequest struct {
	Account     covey.AccountID
	Collections bool // list these instead of the folders
}

type uidsRequest struct {
	Account covey.AccountID
	Mailbox covey.MailboxID
}

type uidsResponse struct {
	Mailbox     storage.Mailbox
	UIDs        []storage.UIDRange
	FirstUnseen covey.UID
}

type messagesRequest struct {
	Account covey.AccountID
	Mailbox covey.MailboxID
	From    covey.UID
	Last    covey.UID // 0 for no limit; earlier releases ignore it
	Since   covey.ModSeq
}

// A recordsRequest asks for the records that follow the given kind and key.
type recordsRequest struct {
	Account covey.AccountID
	Kind    storage.RecordKind
	After   string
	Limit   int // 0 for a full page, which earlier releases always return
}

type queueRequest struct{ After uint64 }

// A page is part of a list. The list continues after its last item if More is set.
type page[T any] struct {
	Items []T
	More  bool
}

type bodiesRequest struct {
	IDs    []covey.BodyID
	Offset int64 // where to start in the first body
}

// A bodyPart describes the data of one body in the response to a bodiesRequest. Only the last part
// can be incomplete.
type bodyPart struct {
	Length   int
	Complete bool
	Failure  *failure
}

// An applyRequest is followed by the encoded commands.
type applyRequest struct {
	Lengths []int

	// Replaces has, by the index of a command, a retained entry to purge if that command succeeds.
	// Earlier releases ignore it.
	Replaces map[int]uint64

	Fence fence // zero outside Client.Exclusive; earlier releases ignore it
}

// A replacement is an Import that makes a retained entry obsolete. The Server purges the entry, so that
// this happens even if the client is killed.
type replacement struct {
	storage.Import
	entry uint64
}

// unwrap returns the command to encode, and the entry that it replaces or 0.
func unwrap(cmd storage.Command) (storage.Command, uint64) {
	if r, ok := cmd.(replacement); ok {
		return r.Import, r.entry
	}
	return cmd, 0
}

type applyResult struct {
	Result  storage.Result // without Err
	Failure *failure
}

// A failure is an error that concerns one item of a response.
type failure struct {
	Kind covey.Kind
	Text string
}

func newFailure(err error) *failure {
	if err == nil {
		return nil
	}
	return &failure{covey.KindOf(err), err.Error()}
}

func (f *failure) err() error {
	if f == nil {
		return nil
	}
	return covey.Errorf(f.Kind, "%s", f.Text)
}

// encode appends the fields and then the data to b.
func encode[T any](b []byte, fields T, data []byte) ([]byte, error) {
	buf := bytes.NewBuffer(b)
	if err := gob.NewEncoder(buf).Encode(fields); err != nil {
		return nil, err
	}
	buf.Write(data)
	return buf.Bytes(), nil
}

// decode is the inverse of encode. The data aliases b.
func decode[T any](b []byte) (fields T, data []byte, err error) {
	buf := bytes.NewBuffer(b) // an io.ByteReader, so gob does not read ahead
	if err := gob.NewDecoder(buf).Decode(&fields); err != nil {
		return fields, nil, covey.Errorf(covey.Invalid, "malformed transfer message: %v", err)
	}
	return fields, buf.Bytes(), nil
}
