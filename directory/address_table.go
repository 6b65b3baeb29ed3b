package directory

import (
	"encoding/binary"
	"hash/maphash"

	"github.com/covey-mail/covey"
)

// An entry describes what one address refers to.
type entry struct {
	kind    entryKind
	account Account // the table omits Address, which is its key; for an alias, only Origin is set
}

type entryKind byte

const (
	kindNone entryKind = iota
	kindAccount
	kindAlias // the targets are not stored in the table
)

// numPartitions is the number of partitions in an addressTable. Each grows independently, so no
// update copies more than a few hundred kilobytes.
const numPartitions = 256

// An addressTable is a compact map from addresses to entries. An account with a ten-byte local part
// takes about 45 bytes, and entries contain no pointers for the garbage collector to scan. Local
// parts are stored in full, so hash collisions cannot cause a wrong result. Create one with
// newAddressTable. It is not safe for concurrent use.
type addressTable struct {
	seed  maphash.Seed
	parts [numPartitions]partition
	n     int // number of entries
	bytes int // memory used by the partitions
}

// A partition is a hash table with linear probing. An empty slot is 0. In a used slot, the high 32
// bits hold the low half of the address's hash, and the low 32 bits hold the record's offset plus
// 1.
//
// A record consists of the domain ID, the length and bytes of the local part, and a byte with the
// kind and origin. For an account, these are followed by its ID, shard, quota, creation time and
// flags. Numbers are varints.
type partition struct {
	slots []uint64 // the length is zero or a power of two
	n     int
	data  []byte
	waste int // unreferenced bytes in data
}

func newAddressTable() *addressTable { return &addressTable{seed: maphash.MakeSeed()} }

// hash returns the partition of an address and the low half of its hash.
func (t *addressTable) hash(domain int64, local string) (*partition, uint32) {
	h := (maphash.String(t.seed, local) ^ uint64(domain)) * 0x9e3779b97f4a7c15
	h ^= h >> 32
	return &t.parts[h>>56], uint32(h)
}

func (t *addressTable) get(domain int64, local string) (entry, bool) {
	p, h := t.hash(domain, local)
	i, ok := p.find(h, domain, local)
	if !ok {
		return entry{}, false
	}
	r := p.record(i)
	r.skipAddress()
	return r.entry(), true
}

func (t *addressTable) set(domain int64, local string, e entry) {
	p, h := t.hash(domain, local)
	before := p.size()
	i, ok := p.find(h, domain, local)
	if ok {
		p.waste += p.length(i)
	} else {
		i = p.add(h)
		t.n++
	}
	p.slots[i] = uint64(h)<<32 | uint64(len(p.data)+1)
	p.data = appendRecord(p.grow(local), domain, local, e)
	p.compact()
	t.bytes += p.size() - before
}

func (t *addressTable) drop(domain int64, local string) {
	p, h := t.hash(domain, local)
	i, ok := p.find(h, domain, local)
	if !ok {
		return
	}
	before := p.size()
	p.waste += p.length(i)
	p.remove(i)
	p.compact()
	t.n--
	t.bytes += p.size() - before
}

func (p *partition) size() int { return 8*len(p.slots) + cap(p.data) }

// find returns the slot of an address and whether it was found.
func (p *partition) find(h uint32, domain int64, local string) (int, bool) {
	if len(p.slots) == 0 {
		return 0, false
	}
	mask := len(p.slots) - 1
	for i := int(h) & mask; p.slots[i] != 0; i = (i + 1) & mask {
		if uint32(p.slots[i]>>32) != h {
			continue
		}
		if r := p.record(i); r.isFor(domain, local) {
			return i, true
		}
	}
	return 0, false
}

// add returns a free slot for a new entry, growing the table if necessary.
func (p *partition) add(h uint32) int {
	if (p.n+1)*5 > len(p.slots)*4 {
		old := p.slots
		p.slots = make([]uint64, max(16, 2*len(old)))
		for _, s := range old {
			if s != 0 {
				p.slots[p.free(uint32(s>>32))] = s
			}
		}
	}
	p.n++
	return p.free(h)
}

func (p *partition) free(h uint32) int {
	mask := len(p.slots) - 1
	i := int(h) & mask
	for p.slots[i] != 0 {
		i = (i + 1) & mask
	}
	return i
}

// remove empties a slot using backward-shift deletion.
func (p *partition) remove(i int) {
	p.n--
	mask := len(p.slots) - 1
	for j := (i + 1) & mask; p.slots[j] != 0; j = (j + 1) & mask {
		home := int(p.slots[j]>>32) & mask
		if (j-home)&mask >= (j-i)&mask {
			p.slots[i], i = p.slots[j], j
		}
	}
	p.slots[i] = 0
}

// grow returns p.data with capacity for one more record. It grows by 25% instead of doubling,
// because all partitions tend to grow at about the same time, which would waste a lot of memory.
func (p *partition) grow(local string) []byte {
	need := len(p.data) + len(local) + maxRecord
	if need <= cap(p.data) {
		return p.data
	}
	data := make([]byte, len(p.data), need+len(p.data)/4)
	copy(data, p.data)
	return data
}

// compact discards unreferenced records once they make up more than half of p.data.
func (p *partition) compact() {
	if p.waste <= 1024 || p.waste <= len(p.data)/2 {
		return
	}
	data := make([]byte, 0, len(p.data)-p.waste)
	for i, s := range p.slots {
		if s != 0 {
			at := int(uint32(s)) - 1
			p.slots[i] = s>>32<<32 | uint64(len(data)+1)
			data = append(data, p.data[at:at+p.lengthAt(at)]...)
		}
	}
	p.data, p.waste = data, 0
}

func (p *partition) length(i int) int { return p.lengthAt(int(uint32(p.slots[i])) - 1) }

func (p *partition) lengthAt(at int) int {
	r := record{p.data[at:]}
	r.skipAddress()
	r.entry()
	return len(p.data) - at - len(r.b)
}

func (p *partition) record(i int) record { return record{p.data[uint32(p.slots[i])-1:]} }

// maxRecord is the maximum size of a record, excluding its local part.
const maxRecord = 7*binary.MaxVarintLen64 + 2

func appendRecord(t []byte, domain int64, local string, e entry) []byte {
	t = binary.AppendUvarint(t, uint64(domain))
	t = binary.AppendUvarint(t, uint64(len(local)))
	t = append(t, local...)
	t = append(t, byte(e.kind)|byte(e.account.Origin)<<4)
	if e.kind != kindAccount {
		return t
	}
	t = binary.AppendUvarint(t, uint64(e.account.ID))
	t = binary.AppendUvarint(t, uint64(e.account.Shard))
	t = binary.AppendVarint(t, e.account.Quota)
	t = binary.AppendVarint(t, e.account.Created.Unix())
	var flags byte
	if e.account.Disabled {
		flags |= flagDisabled
	}
	if e.account.Migrating {
		flags |= flagMigrating
	}
	if e.account.OnOldServer {
		flags |= flagOnOldServer
	}
	return append(t, flags)
}

// Flags in the last byte of an account's record.
const (
	flagDisabled = 1 << iota
	flagMigrating
	flagOnOldServer
)

// A record decodes one record from the front of b.
type record struct{ b []byte }

func (r *record) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	r.b = r.b[n:]
	return v
}

func (r *record) int() int64 {
	v, n := binary.Varint(r.b)
	r.b = r.b[n:]
	return v
}

func (r *record) isFor(domain int64, local string) bool {
	if r.uint() != uint64(domain) {
		return false
	}
	n := r.uint()
	return n == uint64(len(local)) && string(r.b[:n]) == local
}

func (r *record) skipAddress() {
	r.uint()
	n := r.uint()
	r.b = r.b[n:]
}

// entry decodes the fields that follow the address.
func (r *record) entry() entry {
	e := entry{kind: entryKind(r.b[0] & 15)}
	e.account.Origin = Origin(r.b[0] >> 4)
	r.b = r.b[1:]
	if e.kind != kindAccount {
		return e
	}
	e.account = Account{
		ID: covey.AccountID(r.uint()), Shard: covey.ShardID(r.uint()), Quota: r.int(), Created: unixTime(r.int()),
		Disabled: r.b[0]&flagDisabled != 0, Migrating: r.b[0]&flagMigrating != 0, Origin: e.account.Origin,
		OnOldServer: r.b[0]&flagOnOldServer != 0,
	}
	r.b = r.b[1:]
	return e
}

// An addressCache holds the directory's addresses in memory. As long as they all fit, the cache is
// "complete" and no lookup needs the database, even for an unknown address. Otherwise it holds only
// recently used addresses, in two generations. It is not safe for concurrent use.
type addressCache struct {
	limit    int           // in bytes
	complete bool          // the young table holds every address that exists
	young    *addressTable // takes precedence over old
	old      *addressTable // empty while the cache is complete
}

func newAddressCache(limit int) *addressCache {
	return &addressCache{limit: limit, complete: true, young: newAddressTable(), old: newAddressTable()}
}

// get returns the entry for an address, or false on a cache miss.
func (a *addressCache) get(domain int64, local string) (entry, bool) {
	e, ok := a.young.get(domain, local)
	if ok || a.complete {
		return e, true
	}
	if e, ok = a.old.get(domain, local); ok {
		a.put(domain, local, e)
	}
	return e, ok
}

func (a *addressCache) put(domain int64, local string, e entry) {
	if a.complete && e.kind == kindNone {
		a.young.drop(domain, local)
		return
	}
	a.young.set(domain, local, e)
	switch {
	case a.complete && a.young.bytes > a.limit:
		a.discardAll()
	case !a.complete && a.young.bytes > a.limit/2:
		a.young, a.old = newAddressTable(), a.young
	}
}

// discardAll empties the cache and marks it as incomplete.
func (a *addressCache) discardAll() {
	a.complete, a.young, a.old = false, newAddressTable(), newAddressTable()
}
