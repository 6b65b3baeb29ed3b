package main

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/test/devices"
)

// organizers maps each guest to the user who invites them. The ledger and the other clients do not know
// these accounts. All guests are local, so no sending limit applies.
var organizers = map[string]string{"guest0": "organizer0", "guest1": "organizer1"}

func meetingUsers() (users []string) {
	for _, guest := range slices.Sorted(maps.Keys(organizers)) {
		users = append(users, guest, organizers[guest])
	}
	return users
}

// meetings is the load of invitations between colleagues. It may only be used while the clients are paused.
type meetings struct {
	invitations map[string]*devices.Invitations // by guest
	// suspended is set for faults that fork the history: both sides may send a pending invitation, and a
	// merge sends none. Those of earlier rounds must still be there once.
	suspended bool
}

func (m *meetings) start(ctx context.Context, c *cluster, report func(devices.Violation, string)) {
	for _, h := range c.hosts { // so that each has the setting before an invitation arrives
		c.recovers("the users to become colleagues", func() error {
			_, err := call(h, ops.DomainColleagues, admin.ColleaguesRequest{Domain: "example.org", Colleagues: true})
			return err
		})
	}
	m.invitations = make(map[string]*devices.Invitations)
	for i, guest := range slices.Sorted(maps.Keys(organizers)) {
		v := devices.NewInvitations(address(guest), report)
		m.invitations[guest] = v
		r := rand.New(rand.NewPCG(c.seed, uint64(4500+i)))
		step := func(h *host) error {
			if m.suspended || r.IntN(3) > 0 { // they are never deleted, and the disks are small
				return nil
			}
			return v.Invite(ctx, c.fleet.client(h, organizers[guest]))
		}
		c.load.wg.Go(func() { runDevice(ctx, c.load, r, step) })
	}
}

func (m *meetings) verify(c *cluster) {
	ctx := context.Background()
	for guest, v := range m.invitations {
		err := c.await(ctx, queueTimeout, "the invitations to arrive", func() error {
			h := c.random()
			mail, err := inboxTexts(h, guest)
			if err != nil {
				return err
			}
			arrived, err := v.Verify(ctx, c.fleet.client(h, guest), mail)
			c.ledger.totals.Invitations += arrived
			return err
		})
		if err != nil {
			c.ledger.report(lost, "%v", err)
			v.ForgetPending()
		}
	}
}

// rollBack allows for a takeover that has forked the history although the fault does not plan that.
func (m *meetings) rollBack() {
	for _, v := range m.invitations {
		v.ForgetPending()
	}
}

func inboxTexts(h *host, user string) (texts []string, err error) {
	c, err := imapLogin(h, user)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	v, err := c.View("EXAMINE", inbox, mailclient.Texts)
	if err != nil {
		return nil, err
	}
	for _, m := range v.List {
		texts = append(texts, m.Text)
	}
	return texts, nil
}
