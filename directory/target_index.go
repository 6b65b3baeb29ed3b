package directory

import (
	"github.com/cespare/xxhash/v2"
	"golang.org/x/net/idna"
	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

const (
	targetBuckets = 4096

	// minSparePostings keeps a small targetIndex from being rebuilt all the time.
	minSparePostings = 4096

	// forwardingPosition is the position of a posting for an account's own forwarding.
	forwardingPosition = -1
)

// A targetKey is the hash of a target. It ignores case, the +detail and the IDN form.
type targetKey uint32

func keyOf(to covey.Address) targetKey {
	to, _ = to.Key().Base()
	if International(to.Domain) {
		if ascii, err := idna.Lookup.ToASCII(to.Domain); err == nil {
			to.Domain = ascii
		}
	}
	return targetKey(xxhash.Sum64String(to.Local + "@" + to.Domain))
}

// keyOfDomain returns the key of the references that the removal of a domain may end or break.
func keyOfDomain(name string) targetKey { return targetKey(xxhash.Sum64String(name)) }

// A referrer is an alias, or an existing or retained account that forwards.
type referrer struct {
	id    int64 // of the alias's domain, or of the account
	local string
}

// A posting says where a target has been stored.
type posting struct {
	key      targetKey
	position int32 // in the alias, or forwardingPosition
	from     *referrer
}

// A targetIndex finds the aliases, domain aliases and forwarders that have a target. It never misses
// one, but also has former targets and hash collisions. These differ between replicas, so every posting
// must be checked against the database.
//
// The index is built on first use. To shed former targets, it is discarded once it has grown by half.
type targetIndex struct {
	buckets [][]posting // nil until built
	size    int
	limit   int // of size; 0 while the index is being built
}

func (x *targetIndex) add(p posting) {
	if x.limit > 0 && x.size >= x.limit {
		*x = targetIndex{}
	}
	if x.buckets == nil {
		return
	}
	bucket := &x.buckets[p.key%targetBuckets]
	*bucket = append(*bucket, p)
	x.size++
}

// addTarget indexes a target of an alias in the given domain.
func (x *targetIndex) addTarget(alias *referrer, domain string, position int, r reference) {
	x.add(posting{keyOf(r.to), int32(position), alias})
	if r.Kind == toAlias || r.Kind == toCatchAll || r.Kind != toAddress && r.to.Domain != domain {
		x.add(posting{keyOfDomain(r.to.Domain), int32(position), alias})
	}
}

// addForwarding indexes an authenticator if it is the account's own forwarding.
func (x *targetIndex) addForwarding(id covey.AccountID, a Authenticator) {
	if a.Kind != ForwardSetting || a.Name != forwardName {
		return
	}
	from := &referrer{id: int64(id)}
	for _, to := range decodeForwarding(a.Value).To {
		x.add(posting{keyOf(to), forwardingPosition, from})
		x.add(posting{keyOfDomain(to.Domain), forwardingPosition, from})
	}
}

func (x *targetIndex) addAccount(a DumpedAccount) {
	for _, o := range a.Authenticators {
		x.addForwarding(a.ID, Authenticator(o))
	}
}

// postings returns the postings that have one of the keys. They may repeat.
func (db *database) postings(keys []targetKey) (list []posting, _ error) {
	if db.byTarget.buckets == nil {
		x, err := db.loadTargetIndex()
		if err != nil {
			return nil, err
		}
		db.byTarget = x
	}
	for _, key := range keys {
		for _, p := range db.byTarget.buckets[key%targetBuckets] {
			if p.key == key {
				list = append(list, p)
			}
		}
	}
	return list, nil
}

func (db *database) loadTargetIndex() (targetIndex, error) {
	x := targetIndex{buckets: make([][]posting, targetBuckets)}
	alias := new(referrer) // shared by the rows of one alias
	const query = "SELECT domain, local, position, (SELECT name FROM domain WHERE id = alias.domain), target_local, target_domain, " +
		bindingColumns + " FROM alias WHERE position >= 0"
	err := db.query(query, nil, func(q *sqlite.Stmt) error {
		if from := (referrer{q.ColumnInt64(0), q.ColumnText(1)}); from != *alias {
			alias = new(from)
		}
		x.addTarget(alias, q.ColumnText(3), q.ColumnInt(2), scanReference(q, 4))
		return nil
	})
	if err != nil {
		return x, err
	}
	err = db.query("SELECT account, value FROM "+ownForwardingRows, nil, func(q *sqlite.Stmt) error {
		x.addForwarding(covey.AccountID(q.ColumnInt64(0)), Authenticator{ForwardSetting, forwardName, columnBytes(q, 1)})
		return nil
	})
	if err != nil {
		return x, err
	}
	err = db.query("SELECT data FROM "+retainedForwarderRows, nil, func(q *sqlite.Stmt) error {
		r := wire.NewReader(columnBytes(q, 0))
		x.addAccount(readDumpedAccount(r))
		return r.End()
	})
	x.limit = x.size + max(x.size/2, minSparePostings)
	return x, err
}

// scanReference reads target_local, target_domain and bindingColumns.
func scanReference(q *sqlite.Stmt, first int) reference {
	return reference{covey.Address{Local: q.ColumnText(first), Domain: q.ColumnText(first + 1)}, scanBinding(q, first+2)}
}
