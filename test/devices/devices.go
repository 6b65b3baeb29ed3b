// Package devices is the CalDAV and CardDAV load of the fault tests. Several devices create, edit and
// delete the same few objects with conditional requests, and follow sync tokens. Each response is
// checked against what any device had been told before the request. Other devices invite colleagues.
package devices

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

// A Violation is a kind of broken guarantee.
type Violation string

// Violations.
const (
	Lost        Violation = "lost"
	Duplicated  Violation = "duplicated"
	Resurrected Violation = "resurrected"
	Corrupted   Violation = "corrupted"
	Untruthful  Violation = "untruthful"
)

// PerCollection is the number of devices that share a collection.
const PerCollection = 2

const (
	liveObjects = 4 // few, so that devices collide
	maxWrites   = 5 // the next change deletes the object
	pageSize    = 3
	maxDelay    = 2 * time.Minute // after which an unanswered request can no longer take effect
)

// A Collection is a calendar or address book, and what its devices know. Different devices can call
// Step concurrently. They must be paused for the other methods.
type Collection struct {
	Acknowledged atomic.Int64 // writes
	Conflicts    atomic.Int64 // writes that were rejected because of their condition

	path    string
	format  func(uid, title string, more ...string) string
	report  func(Violation, string)
	mirrors [PerCollection]davclient.Mirror
	serial  atomic.Int64

	mu      sync.Mutex // guards objects and their fields
	objects map[string]*object
}

// Open returns a user's default calendar and address book, which must be empty.
func Open(ctx context.Context, client davclient.Client, report func(Violation, string)) ([]*Collection, error) {
	homes, err := client.Discover(ctx)
	if err != nil {
		return nil, err
	}
	return []*Collection{
		{path: homes.Calendars + "default/", format: davclient.Event, report: report, objects: make(map[string]*object)},
		{path: homes.AddressBooks + "default/", format: davclient.Card, report: report, objects: make(map[string]*object)},
	}, nil
}

func (c *Collection) violate(kind Violation, format string, args ...any) {
	c.report(kind, c.path+": "+fmt.Sprintf(format, args...))
}

// Step lets a device do one thing. An error means that the device should try another node.
func (c *Collection) Step(ctx context.Context, client davclient.Client, device int, r *rand.Rand) error {
	var err error
	switch r.IntN(6) {
	case 0:
		_, err = c.list(ctx, client)
	case 1:
		err = c.sync(ctx, client, &c.mirrors[device])
	default:
		err = c.change(ctx, client, r)
	}
	return c.checkError(err)
}

// checkError reports an error that a device would not take for an outage.
func (c *Collection) checkError(err error) error {
	if davclient.Status(err) == http.StatusPreconditionFailed {
		c.Conflicts.Add(1)
		return nil
	}
	if err != nil && !isOutage(err) {
		c.violate(Untruthful, "%v", err)
	}
	return err
}

func isOutage(err error) bool {
	switch davclient.Status(err) {
	case 0, http.StatusRequestTimeout, http.StatusServiceUnavailable, http.StatusInsufficientStorage:
		return !errors.Is(err, davclient.ErrResponse)
	}
	return false
}

func (c *Collection) list(ctx context.Context, client davclient.Client) (davclient.Listing, error) {
	before := c.states()
	list, err := client.List(ctx, c.path)
	if err == nil {
		c.sawListing(before, list)
	}
	return list, err
}

func (c *Collection) sync(ctx context.Context, client davclient.Client, m *davclient.Mirror) error {
	before := c.states()
	err := client.Sync(ctx, c.path, m, pageSize)
	if err == nil {
		c.sawListing(before, m.Listing)
	}
	return err
}

func (c *Collection) change(ctx context.Context, client davclient.Client, r *rand.Rand) error {
	o, isNew := c.choose(r)
	if isNew {
		return c.write(ctx, client, o, "", "")
	}
	v, etag, err := c.read(ctx, client, o)
	switch {
	case err != nil || v == "":
		return err
	case v.writes() < maxWrites:
		return c.write(ctx, client, o, v, etag)
	}
	return c.remove(ctx, client, o, v, etag)
}

// choose returns the object to change or to create.
func (c *Collection) choose(r *rand.Rand) (o *object, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var live []*object
	for _, name := range slices.Sorted(maps.Keys(c.objects)) {
		o := c.objects[name]
		exists := o.version != "" && !o.gone
		if exists && o.owed == "" && time.Now().After(o.settled) {
			live = append(live, o)
		}
	}
	if len(live) >= liveObjects {
		return live[r.IntN(len(live))], false
	}
	o = &object{name: fmt.Sprint("object-", c.serial.Add(1)), etags: make(map[string]version), settled: time.Now().Add(maxDelay)}
	c.objects[o.name] = o
	return o, true
}

var versionPattern = regexp.MustCompile(`(w\d+\.)+`)

// read returns an empty version if the object does not exist.
func (c *Collection) read(ctx context.Context, client davclient.Client, o *object) (v version, etag string, err error) {
	before := c.states()[o.name]
	resp, err := client.Get(ctx, c.path+o.name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if davclient.Status(err) == http.StatusNotFound {
		c.sawAbsent(o, before)
		return "", "", nil
	}
	if err != nil {
		return "", "", err
	}
	v = version(versionPattern.FindString(resp.Body))
	if resp.Body != c.format(o.name, string(v)) {
		c.violate(Corrupted, "%s is %q", o.name, resp.Body)
	}
	o.etags[resp.ETag] = v
	c.sawVersion(o, before, v)
	return v, resp.ETag, nil
}

func (c *Collection) write(ctx context.Context, client davclient.Client, o *object, v version, etag string) error {
	v += version(fmt.Sprintf("w%d.", c.serial.Add(1)))
	etag, err := client.Put(ctx, c.path+o.name, c.format(o.name, string(v)), etag)
	if err != nil {
		return err
	}
	c.Acknowledged.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	o.settled = time.Time{}
	o.etags[etag] = v
	c.sawVersion(o, state{}, v)
	return nil
}

func (c *Collection) remove(ctx context.Context, client davclient.Client, o *object, v version, etag string) error {
	c.mu.Lock()
	o.deleting = true
	c.mu.Unlock()
	err := client.Delete(ctx, c.path+o.name, etag)
	if err == nil {
		c.Acknowledged.Add(1)
	} else if davclient.Status(err) != http.StatusNotFound {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sawAbsent(o, state{version: v})
	return nil
}
