package rejoin

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// An owner is a current or removed account. The zero value means that there is none.
type owner struct {
	ID      covey.AccountID `json:"id"`
	Shard   covey.ShardID   `json:"shard"`
	Address string          `json:"address"`
	Created time.Time       `json:"created"`
	Held    bool            `json:"held"` // its outbound mail is on hold
	Removed bool            `json:"removed"`
}

func (o owner) account() transfer.Account { return transfer.Account{ID: o.ID, Shard: o.Shard} }

// findOwner includes removed accounts, because covey undelete brings them back with their mail.
func findOwner(ctx context.Context, d *directory.Service, id covey.AccountID) (owner, error) {
	a, err := d.ByID(ctx, id)
	removed := errors.Is(err, covey.NotFound)
	if removed {
		var r directory.Retained
		if r, err = d.RetainedByID(id); errors.Is(err, covey.NotFound) {
			return owner{}, nil
		}
		a = r.Account
	}
	return owner{a.ID, a.Shard, a.Address.String(), a.Created, !d.SendHold(id).Since.IsZero(), removed}, err
}

// ownerOf returns the cluster's account that is the same as the old node's, or the zero value. Both
// sides may have assigned an ID after the fork, to different people.
func (m *merge) ownerOf(ctx context.Context, id covey.AccountID) (owner, error) {
	o, known := m.owners[id]
	if known || id == 0 || id >= m.cluster.NextAccount {
		return o, nil
	}
	o, err := decode[owner](m.cluster.send(ctx, opOwner, uint64(id), nil))
	if err != nil {
		return o, err
	}
	was, err := findOwner(ctx, m.old.Directory, id)
	if err != nil {
		return o, err
	}
	isSame, err := m.sameAccount(ctx, was, o)
	if err != nil {
		return o, err
	}
	o.Held = o.Held || was.Held
	if !isSame {
		m.reused[id] = o.ID != 0
		o = owner{}
	}
	m.owners[id] = o
	return o, nil
}

// sameAccount reports whether the old node's account and the cluster's with that ID are certainly one.
func (m *merge) sameAccount(ctx context.Context, was, now owner) (bool, error) {
	switch {
	case now.ID == 0, was.ID != 0 && !was.Created.Equal(now.Created):
		return false, nil
	case was.Address == now.Address, !m.mayReuseIDs(), m.trustsEnds():
		return true, nil
	case slices.Contains(m.cluster.Lost, now.Shard):
		return false, nil
	}
	// It was either renamed, or created on both sides within a second. Mail from before the fork decides.
	older := false
	err := eachInAccount(ctx, m.cluster.mail, now.account(), func(msg *storage.Message) {
		older = older || uint64(msg.Body) <= m.fork(now.Shard).Low
	})
	return older, err
}

// mayReuseIDs reports whether both sides may have assigned account IDs below NextAccount.
func (m *merge) mayReuseIDs() bool {
	end, _ := m.old.Log.Group(covey.DirectoryShard).LastIndex() // never fails
	if !m.cluster.Same {
		end = min(end, directory.Takeover{Ends: m.cluster.Ends}.End(covey.DirectoryShard).Index)
	}
	return m.fork(covey.DirectoryShard).Low < end
}

// listNewAccounts reports the accounts that were created only on the old node, also those without mail,
// because the operator has to create them again. They have the highest IDs.
func (m *merge) listNewAccounts(ctx context.Context) error {
	lowest := m.cluster.NextAccount
	if m.mayReuseIDs() {
		lowest = 1
	}
	for next := m.old.Directory.NextAccountID(); next > lowest; next-- {
		id := next - 1
		if was, err := findOwner(ctx, m.old.Directory, id); err != nil {
			return err
		} else if was.ID == 0 {
			continue
		}
		if o, err := m.ownerOf(ctx, id); err != nil || o.ID != 0 {
			return err
		}
		if _, err := m.withoutOwner(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// withoutOwner returns the report's entry for an account that ownerOf has not found. It returns nil
// if the old node does not have the account either.
func (m *merge) withoutOwner(ctx context.Context, id covey.AccountID) (*admin.UnownedAccount, error) {
	was, err := findOwner(ctx, m.old.Directory, id)
	if err == nil && was.ID != 0 && m.unowned[id] == nil {
		purged := id < m.cluster.NextAccount && !m.reused[id]
		m.unowned[id] = &admin.UnownedAccount{ID: id, Address: was.Address, Purged: purged, Reused: m.reused[id]}
	}
	if id >= m.old.Directory.NextAccountID() { // its directory was behind its shards
		m.problem("shard data of the unknown account id:%d; rejoin the other excluded nodes too", id)
	}
	return m.unowned[id], err
}
