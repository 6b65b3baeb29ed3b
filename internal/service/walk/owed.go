package walk

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

const (
	findBatch    = 100
	accountBatch = 16   // small, because a read continues into the next accounts
	maxScanned   = 2000 // records after which a page ends with the current account
)

// Owed reads one worker's share of the records that storage.Reader.Owed lists.
type Owed struct {
	Local     func(covey.ShardID) (storage.Reader, error)
	Match     func(key string) bool
	Versioned bool // a changed record ends the backoff
}

// Find implements Config.Find. A shard without records costs one lookup in an empty index.
func (o Owed) Find(shard covey.ShardID, from covey.AccountID) (page Page, err error) {
	r, err := o.Local(shard)
	if err != nil {
		return page, nil // another node leads it now
	}
	last := storage.Owed{Account: from}
	for scanned := 0; ; {
		list, err := r.Owed(last.Account, last.Key, pagesize.Of(findBatch))
		if err != nil || len(list) == 0 {
			return page, err
		}
		for _, record := range list {
			if scanned >= maxScanned && record.Account != last.Account {
				page.Next = record.Account
				return page, nil
			}
			scanned++
			last = record
			if !o.Versioned {
				record.Version = 0
			}
			if o.Match(record.Key) {
				page.Add(record.Account, record.Version)
			}
		}
	}
}

// Each calls f for an account's records in the order of their keys, until f fails. It leaves the rest to
// the next pass once half of the attempt's time is used, so that a backlog does not end in a timeout.
func (o Owed) Each(ctx context.Context, k Key, f func(storage.Reader, storage.Owed) error) error {
	r, err := o.Local(k.Shard)
	if err != nil {
		return nil // another node leads it now
	}
	deadline, limited := ctx.Deadline()
	reserve := time.Until(deadline) / 2
	var record storage.Owed
	for {
		list, err := r.Owed(k.Account, record.Key, pagesize.Of(accountBatch))
		if err != nil || len(list) == 0 {
			return err
		}
		for _, record = range list {
			turnIsOver := limited && time.Until(deadline) < reserve
			if record.Account != k.Account || turnIsOver || ctx.Err() != nil {
				return nil
			}
			if !o.Match(record.Key) {
				continue
			}
			if err := f(r, record); err != nil {
				return err
			}
		}
	}
}
