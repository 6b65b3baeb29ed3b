package rejoin

import (
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// overlapWindow is how many body IDs compareMail examines, which limits its memory.
const overlapWindow = 1 << 20

// compareMail bounds a fork that is at end or before by the mail that both sides hold: an identical
// message at one body ID is from before it, and a different one from after it. The shard must be open.
func (m *merge) compareMail(ctx context.Context, id covey.ShardID, end uint64) (bounds, error) {
	proved := bounds{0, end}
	last, _ := m.old.Log.Group(id).LastIndex() // never fails
	alike, err := m.commonBodies(ctx, id, covey.BodyID(min(end, last)))
	if err != nil {
		return proved, err
	}
	// Older versions could append one history to another, so a match does not end the search.
	for _, body := range slices.Backward(slices.Sorted(maps.Keys(alike))) {
		if alike[body] && proved.Low != 0 {
			continue
		}
		v, err := m.compareBody(ctx, id, body)
		switch {
		case err != nil:
			return proved, err
		case v == different:
			proved = bounds{0, uint64(body) - 1}
		case v == same && alike[body]:
			proved.Low = uint64(body)
		}
	}
	return proved, nil
}

// commonBodies returns the body IDs up to top that both sides use, and for each whether they have a
// message with the same account, date, size and prefix.
func (m *merge) commonBodies(ctx context.Context, id covey.ShardID, top covey.BodyID) (map[covey.BodyID]bool, error) {
	seed := maphash.MakeSeed()
	hash := func(account covey.AccountID, msg *storage.Message) uint64 {
		prefix := maphash.Bytes(seed, msg.Prefix)
		return maphash.Comparable(seed, [...]uint64{uint64(account), uint64(msg.Date.Unix()), uint64(msg.Size), prefix})
	}
	old := map[covey.BodyID][]uint64{}
	err := eachInShard(ctx, m.old.Mail, id, func(account covey.AccountID, msg *storage.Message) {
		const maxCopies = 8
		if msg.Body <= top && top-msg.Body < overlapWindow && len(old[msg.Body]) < maxCopies {
			old[msg.Body] = append(old[msg.Body], hash(account, msg))
		}
	})
	if err != nil {
		return nil, err
	}
	alike := map[covey.BodyID]bool{}
	return alike, eachInShard(ctx, m.cluster.mail, id, func(account covey.AccountID, msg *storage.Message) {
		if copies := old[msg.Body]; copies != nil {
			alike[msg.Body] = alike[msg.Body] || slices.Contains(copies, hash(account, msg))
		}
	})
}

func (m *merge) compareBody(ctx context.Context, id covey.ShardID, body covey.BodyID) (verdict, error) {
	list := []storage.Message{{Body: body}}
	ours, err := m.old.Mail.Digests(ctx, id, list)
	if err != nil {
		return unknown, err
	}
	theirs, err := m.cluster.mail.Digests(ctx, id, list)
	switch {
	case err != nil || ours[0] == 0 || theirs[0] == 0:
		return unknown, err
	case ours[0] == theirs[0]:
		return same, nil
	}
	return different, nil
}

// eachInShard calls fn for the existing and deleted messages of a shard.
func eachInShard(ctx context.Context, mail *transfer.Client, id covey.ShardID, fn func(covey.AccountID, *storage.Message)) error {
	return mail.Fingerprints(ctx, id, func(f storage.Fingerprint) error {
		err := eachInAccount(ctx, mail, transfer.Account{ID: f.Account, Shard: id}, func(m *storage.Message) { fn(f.Account, m) })
		if errors.Is(err, storage.ErrMoved) {
			return nil
		}
		return err
	})
}

// eachInAccount calls fn for the existing and deleted messages of an account, and for its objects.
func eachInAccount(ctx context.Context, mail *transfer.Client, a transfer.Account, fn func(*storage.Message)) error {
	_, err := mail.Inventory(ctx, a, func(m *storage.Message, _ *inventory.Copy) bool {
		fn(m)
		return false // so that no body is read
	})
	if err != nil {
		return err
	}
	return eachObject(ctx, transfer.Objects{Client: mail, Account: a}, func(m *storage.Message) error {
		fn(m)
		return nil
	})
}
