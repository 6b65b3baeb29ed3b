package dav

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A principal is an account that a request deals with. For others than the user, it has only the Account.
type principal struct {
	directory.Account
	mail      *mailbox.Account
	store     *collection.Store
	converted bool             // Config.ConvertContacts has succeeded
	usage     *storage.Account // nil until it is needed
}

// A resource is something that exists at a location.
type resource struct {
	location
	owner  *principal        // of the home, even for a shared calendar
	folder *folder           // of a collection or an object; see also request.properties
	entry  *collection.Entry // of an object
	data   []byte            // set by load
}

// ownerOf returns the owner of a location, if the user has access to it.
func (q *request) ownerOf(l location) (*principal, error) {
	if l.is(atPrincipal) && l.account != q.user.ID {
		p, err := q.view.Person(q.Context(), l.account)
		return &principal{Account: p.Account}, err
	}
	if l.account != 0 && l.account != q.user.ID {
		return nil, errForeign
	}
	if !q.handler.offers(l.tree) {
		return nil, reject(http.StatusForbidden, "another server provides this service")
	}
	return q.user, nil
}

// open is like ownerOf, and makes the owner's store ready for use at the location.
func (q *request) open(l location) (*principal, error) {
	owner, err := q.ownerOf(l)
	if err != nil || l.tree != addressBooks || l.account == 0 || owner.converted {
		return owner, err
	}
	if err := q.handler.cfg.ConvertContacts(q.Context(), owner.Account, owner.mail); err != nil {
		return nil, covey.Errorf(covey.Unavailable, "convert contacts: %v", err) // never a permanent error
	}
	owner.converted = true
	return owner, nil
}

// resolve returns the resource at a location.
func (q *request) resolve(l location) (*resource, error) {
	owner, err := q.open(l)
	switch {
	case err != nil:
		return nil, err
	case l.is(nowhere):
		return nil, collection.ErrNoCollection
	case !l.is(atCollection | atObject):
		return &resource{location: l, owner: owner}, nil
	}
	f, err := q.openFolder(l)
	if err != nil {
		return nil, err
	}
	r := &resource{location: l, owner: owner, folder: f}
	if l.is(atObject) {
		r.entry, err = f.Lookup(q.Context(), l.object)
	}
	return r, err
}

// member returns an object of the collection r.
func (r *resource) member(e *collection.Entry) *resource {
	return &resource{location: r.child(e.Name), owner: r.owner, folder: r.folder, entry: e}
}

// indexMemory is the memory for listing the collection r, whose index may not fit in the cache.
func (r *resource) indexMemory() int64 { return int64(r.folder.Len()) * collection.EntryMemory }

// walk visits r and its members down to a depth.
func (q *request) walk(r *resource, depth int, visit func(*resource) error) error {
	if err := visit(r); err != nil || depth == 0 {
		return err
	}
	if r.is(atCollection) {
		return q.eachObject(r, visit)
	}
	list, err := q.subcollections(r)
	if err != nil {
		return err
	}
	for i, member := range list {
		list[i] = nil // its index is not needed afterward
		if err := q.walk(member, depth-1, visit); err != nil {
			return err
		}
	}
	return nil
}

func (q *request) subcollections(r *resource) (list []*resource, err error) {
	switch r.level {
	case atRoot:
		for _, t := range trees {
			if q.handler.offers(t) {
				list = append(list, &resource{location: r.child(t.segment), owner: q.user})
			}
		}
	case atTree:
		own, err := q.resolve(r.tree.of(q.user.ID))
		return []*resource{own}, err
	case atHome:
		return q.homeMembers(r)
	}
	return list, nil
}

// eachObject visits the objects of a collection. It skips those that are deleted meanwhile.
func (q *request) eachObject(r *resource, visit func(*resource) error) error {
	size := r.indexMemory()
	defer func() { q.memory.kept -= size }()
	if err := q.memory.keep(q.Context(), size); err != nil {
		return err
	}
	entries, err := r.folder.Entries(q.Context())
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := visit(r.member(e)); err != nil && !errors.Is(err, collection.ErrNoObject) {
			return err
		}
	}
	return nil
}

// load reads the content of an object, which may advance r to a newer version.
func (q *request) load(r *resource) error {
	if r.data != nil {
		return nil
	}
	if err := cmp.Or(q.Context().Err(), q.out.check()); err != nil {
		return err
	}
	size := r.entry.Size
	if r.plays(shared) { // it is parsed and rewritten
		size += size + ical.ParseMemory(int(size))
	}
	if err := q.memory.borrow(q.Context(), size); err != nil {
		return err
	}
	object, err := r.folder.Read(q.Context(), r.entry)
	if err != nil {
		return q.noteCorruption(r, err)
	}
	r.entry, r.data = object.Entry, object.Data
	return nil
}

// properties returns the stored properties of a location's propertyHolder.
func (q *request) properties(r *resource) (*collection.Properties, error) {
	if r.folder == nil { // a home
		holder, err := r.owner.store.Collection(q.Context(), r.propertyHolder())
		if err != nil {
			return nil, err
		}
		r.folder = storedFolder(holder)
	}
	if r.folder.properties == nil {
		p, err := r.folder.stored.Properties(q.Context())
		if err != nil {
			return nil, q.noteCorruption(r, err)
		}
		r.folder.properties = &p
	}
	return r.folder.properties, nil
}

// noteCorruption returns err. It reports corrupt data to the operator, because the request may succeed.
func (q *request) noteCorruption(r *resource, err error) error {
	if errors.Is(err, covey.Corrupt) {
		q.handler.metrics.corrupt.Inc()
		q.handler.cfg.Logger.Error("corrupt calendar or contact data", "account", r.owner.Address.String(), "path", r.path(), "err", err)
	}
	return err
}

// etag returns the quoted entity tag of an object or collection, and "" for other resources.
func (r *resource) etag() string {
	switch r.level {
	case atObject:
		return `"` + r.entry.ETag() + `"`
	case atCollection:
		return `"` + fingerprint(r.folder.Token()) + `"`
	}
	return ""
}

func fingerprint(text string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(text))) }
