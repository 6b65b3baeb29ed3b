package powercut

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/davclient"
	"github.com/covey-mail/covey/test/devices"
	"github.com/covey-mail/covey/test/process"
)

// A fleet is the devices that share the first user's calendar and address book.
type fleet []*devices.Collection

func davClient(node *process.Node) davclient.Client {
	return davclient.Client{URL: "http://" + node.Addr("http"), User: users[0] + "@example.org", Password: users[0]}
}

func newFleet(t *testing.T, node *process.Node) fleet {
	t.Helper()
	f, err := devices.Open(t.Context(), davClient(node), func(kind devices.Violation, text string) { t.Errorf("%s: %s", kind, text) })
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// load runs the devices; stop ends them and waits.
func (f fleet) load(node *process.Node, seed uint64) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for _, collection := range f {
		for device := range devices.PerCollection {
			wg.Go(func() {
				r := rand.New(rand.NewPCG(seed, uint64(device)))
				for ctx.Err() == nil {
					if collection.Step(ctx, davClient(node), device, r) != nil { // the node may be dying
						<-time.After(20 * time.Millisecond)
					}
				}
			})
		}
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// verify checks all objects, and returns the number of acknowledged writes.
func (f fleet) verify(t *testing.T, node *process.Node) (writes int64) {
	t.Helper()
	for _, collection := range f {
		if err := collection.Verify(t.Context(), davClient(node)); err != nil {
			t.Error(err)
		}
		writes += collection.Acknowledged.Load()
	}
	return writes
}
