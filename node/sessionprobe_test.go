package node

import (
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/logon"
)

func TestProbeRequestsReachOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newSessionProber()
		front := &Node{servers: servers{prober: newSessionProber()}}
		for id := range covey.AccountID(maxProbedAccounts + 1) {
			leader.request(id + 1)
		}
		var atLeader, atFront map[covey.AccountID]bool
		go leader.run(t.Context(), func(ids map[covey.AccountID]bool) { atLeader = ids }, func(message []byte) {
			if _, err := logon.ParseOutcomes(message); err == nil {
				t.Error("an older node would count the message as login attempts")
			}
			front.receiveLogins(1, message)
		})
		go front.servers.prober.run(t.Context(), func(ids map[covey.AccountID]bool) { atFront = ids }, func([]byte) {
			t.Error("the request was forwarded")
		})
		synctest.Wait()
		if len(atLeader) != maxProbedAccounts || len(atFront) != maxProbedAccounts || !atFront[maxProbedAccounts] {
			t.Errorf("probed %d and %d accounts, want the first %d", len(atLeader), len(atFront), maxProbedAccounts)
		}
	})
}

func FuzzProbeMessage(f *testing.F) {
	f.Add([]byte{2, 1, 7})
	f.Add([]byte{0xff, 0xff, 0x7f, 1})
	f.Fuzz(func(t *testing.T, message []byte) {
		p := newSessionProber()
		p.receive(message)
		if len(p.pending) > min(len(message), maxProbedAccounts) {
			t.Errorf("%d accounts from %d bytes", len(p.pending), len(message))
		}
	})
}
