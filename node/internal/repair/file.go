package repair

import (
	"bytes"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io/fs"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/folder"
)

const (
	fileName    = "repairs.json"
	maxFileSize = 16 << 20
)

// A record is the stored form of a Ledger.
type record struct {
	Shards map[covey.ShardID]entry `json:"shards,omitempty"`

	// Peers are the addresses of other nodes, for a node that cannot read them from its directory.
	Peers []string `json:"peers,omitempty"`
}

// A sealedRecord has a checksum, because one flipped bit in a shard's number could make the node drop a
// sound replica.
type sealedRecord struct {
	Record json.RawMessage `json:"record"`
	Sum    uint32          `json:"crc32"`
}

func (r record) encode() []byte {
	b, _ := json.Marshal(r) // these types cannot fail
	b, _ = json.Marshal(sealedRecord{b, crc32.ChecksumIEEE(b)})
	return b
}

func decodeRecord(b []byte) (record, error) {
	var sealed sealedRecord
	if err := json.Unmarshal(b, &sealed); err != nil {
		return record{}, err
	}
	if crc32.ChecksumIEEE(sealed.Record) != sealed.Sum {
		return record{}, covey.Errorf(covey.Corrupt, "%s does not match its checksum", fileName)
	}
	var r record
	if err := json.Unmarshal(sealed.Record, &r); err != nil {
		return record{}, err
	}
	return r, nil
}

// A ledgerFile reads and writes repairs.json.
type ledgerFile struct {
	folder *folder.Folder
	stored record
}

func (f *ledgerFile) load() error {
	b, err := durable.ReadFile(f.folder.FS, f.folder.Path(fileName), maxFileSize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	f.stored, err = decodeRecord(b)
	return err
}

// save writes the record if it has changed.
func (f *ledgerFile) save(r record) error {
	b := r.encode()
	if bytes.Equal(b, f.stored.encode()) {
		return nil
	}
	if err := durable.WriteFile(f.folder.FS, f.folder.Path(fileName), b, 0o600); err != nil {
		return err
	}
	f.stored = r
	return nil
}
