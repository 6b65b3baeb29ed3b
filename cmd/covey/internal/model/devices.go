package model

import (
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

// A device is a person's CalDAV and CardDAV client during one step.
type device struct {
	davclient.Client
	w        *world
	p        *person
	paths    map[string]string            // by collection
	listings map[string]davclient.Listing // of the collections that exist
	meetings map[string]meetingCopy       // by UID
}

// A follower only follows the sync tokens of one collection.
type follower struct {
	davclient.Mirror
	mayRestart bool // something has happened that is documented to invalidate its token
}

// openDevice reads all of a person's objects and compares them with the model. It returns nil if the
// person cannot log in.
func openDevice(w *world, name string) *device {
	p := w.user(name)
	if p == nil {
		return nil
	}
	w.usesDAV = true
	d := &device{w: w, p: p, listings: make(map[string]davclient.Listing)}
	d.Client = davclient.Client{
		HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, // nodes restart between steps
		URL:  "http://" + w.front().Config.Listen.HTTP[0], User: p.address, Password: p.name,
	}
	homes, err := d.Discover(w.t.Context())
	d.must(err)
	d.paths = map[string]string{
		homeCalendar: homes.Calendars + "default/",
		workCalendar: homes.Calendars + "work/",
		addressBook:  homes.AddressBooks + "default/",
	}
	existing := slices.Concat(d.collections(homes.Calendars), d.collections(homes.AddressBooks))
	for _, collection := range slices.Sorted(maps.Keys(d.paths)) {
		if slices.Contains(existing, d.paths[collection]) {
			d.listings[collection], err = d.List(w.t.Context(), d.paths[collection])
			d.must(err)
		}
		d.compare(collection)
	}
	if len(existing) != len(d.listings) {
		w.failf(rightPerson, "%s has collections that they did not create: %v", p.name, existing)
	}
	d.readMeetings()
	d.compareMeetings()
	return d
}

// must is like world.must, but a definite rejection fails the run.
func (d *device) must(err error) {
	if status := davclient.Status(err); status != 0 && status != http.StatusServiceUnavailable {
		d.w.failf(validWorks, "the device of %s: %v", d.p.name, err)
	}
	d.w.must(err)
}

func (d *device) path(s slot) string { return path.Join(d.paths[s.collection], s.name) }

func (d *device) collections(home string) (paths []string) {
	list, err := d.List(d.w.t.Context(), home)
	d.must(err)
	for _, builtIn := range []string{"schedule-inbox/", "schedule-outbox/", "domain-colleagues/"} {
		delete(list, builtIn)
	}
	for name := range list {
		paths = append(paths, home+name)
	}
	return paths
}

func (d *device) compare(collection string) {
	list, names := d.listings[collection], d.p.objects.names(collection)
	for name := range list {
		if !slices.Contains(names, name) && !isMeetingCopy(slot{collection, name}) {
			d.w.failf(rightPerson, "%s has %s in %s, but never stored it there", d.p.name, name, collection)
		}
	}
	for _, name := range names {
		s := slot{collection, name}
		content := absent
		if _, ok := list[name]; ok {
			resp, err := d.Get(d.w.t.Context(), d.path(s))
			d.must(err)
			content = resp.Body
		}
		o := d.p.objects[s]
		if !slices.Contains(o.allowed, content) {
			d.w.failf(objectsKept, "%v of %s is %q, want one of %q", s, d.p.name, content, o.allowed)
		}
		o.allowed = []string{content}
		o.etag = list[name]
	}
}

// create creates a calendar unless it exists.
func (d *device) create(collection string) {
	if d.listings[collection] == nil {
		_, err := d.Do(d.w.t.Context(), "MKCALENDAR", d.paths[collection], "")
		d.must(err)
	}
}

// newContent returns a version that no other step writes.
func (d *device) newContent(s slot) string {
	title := fmt.Sprintf("%s in step %d", d.p.name, d.w.turn)
	if s.collection == addressBook {
		return davclient.Card(s.name, title)
	}
	return davclient.Event(s.name, title)
}

// putObject is "put PERSON COLLECTION OBJECT". It creates or edits the object.
func putObject(w *world, args []string) bool {
	d, s := openDevice(w, args[0]), slot{args[1], args[2]}
	if d == nil {
		return false
	}
	d.create(s.collection)
	o, content := d.p.objects.at(s), d.newContent(s)
	_, err := d.Put(w.t.Context(), d.path(s), content, o.etag)
	d.must(err)
	o.set(content)
	return true
}

// putStale is "put-stale PERSON COLLECTION OBJECT". The device has missed the object's creation, its
// last edit or its deletion.
func putStale(w *world, args []string) bool {
	d, s := openDevice(w, args[0]), slot{args[1], args[2]}
	if d == nil || d.listings[s.collection] == nil {
		return false
	}
	o := d.p.objects.at(s)
	if o.staleETag == o.etag {
		return false
	}
	_, err := d.Put(w.t.Context(), d.path(s), d.newContent(s), o.staleETag)
	if davclient.Status(err) != http.StatusPreconditionFailed {
		d.must(err)
		w.failf(objectsKept, "an outdated device of %s overwrote %v", d.p.name, s)
	}
	return true
}

// deleteObject is "delete-object PERSON COLLECTION OBJECT".
func deleteObject(w *world, args []string) bool {
	d, s := openDevice(w, args[0]), slot{args[1], args[2]}
	if d == nil || !d.p.objects.at(s).exists() {
		return false
	}
	o := d.p.objects[s]
	d.must(d.Delete(w.t.Context(), d.path(s), o.etag))
	o.remove()
	d.p.hasDeleted = true
	return true
}

// moveEvent is "move-event PERSON CALENDAR OBJECT". It moves the event from that calendar to the other.
func moveEvent(w *world, args []string) bool {
	d, from, to := openDevice(w, args[0]), slot{args[1], args[2]}, slot{workCalendar, args[2]}
	if from == to {
		to.collection = homeCalendar
	}
	if d == nil || !d.p.objects.at(from).exists() || d.p.objects.at(to).exists() {
		return false
	}
	d.create(to.collection)
	d.must(d.Move(w.t.Context(), d.path(from), d.path(to)))
	d.p.objects[to].set(d.p.objects[from].allowed[0])
	d.p.objects[from].set(absent)
	return true
}

// deleteCalendar is "delete-calendar PERSON". It deletes the work calendar.
func deleteCalendar(w *world, args []string) bool {
	d := openDevice(w, args[0])
	if d == nil || d.listings[workCalendar] == nil {
		return false
	}
	_, err := d.Do(w.t.Context(), http.MethodDelete, d.paths[workCalendar], "")
	d.must(err)
	for name := range d.listings[workCalendar] {
		d.p.objects[slot{workCalendar, name}].remove()
	}
	d.p.hasDeleted = true
	d.p.expireTokens()
	return true
}

// syncDevice is "sync PERSON".
func syncDevice(w *world, args []string) bool {
	d := openDevice(w, args[0])
	if d == nil {
		return false
	}
	for collection, list := range d.listings {
		f := d.p.followers[collection]
		restarts, hadObjects := f.Restarts, len(f.Listing) > 0
		d.must(d.Sync(w.t.Context(), d.paths[collection], &f.Mirror, 2))
		if !maps.Equal(f.Listing, list) {
			w.failf(syncAgrees, "sync tokens lead %s to %v in %s, but the listing is %v", d.p.name, f.Listing, collection, list)
		}
		if f.Restarts > restarts && hadObjects && !f.mayRestart {
			w.failf(syncAgrees, "the sync token of %s for %s was rejected without a reason", d.p.name, collection)
		}
		d.p.followers[collection] = follower{Mirror: f.Mirror}
	}
	return true
}

func (p *person) expireTokens() {
	for collection, f := range p.followers {
		f.mayRestart = true
		p.followers[collection] = f
	}
}

func aCollection(g *generator) string {
	return pick(g, []string{homeCalendar, workCalendar, addressBook})
}

// anObject draws from few names, so that people, collections and deleted objects share them.
func anObject(g *generator) string { return pick(g, []string{"o1", "o2", "o3"}) }

// anOwnObject draws a name that has been used in the step's collection.
func anOwnObject(g *generator) string {
	p := g.subject()
	if p == nil {
		return ""
	}
	return pick(g, p.objects.names(g.args[1]))
}
