package model

import (
	"maps"
	"slices"
)

// The collections that people use. Only the work calendar has to be created, and can be deleted.
const (
	homeCalendar = "home"
	workCalendar = "work"
	addressBook  = "contacts"
)

// A slot is where an event or contact can be. The name is also its UID.
type slot struct{ collection, name string }

// absent is the content of a slot without an object.
const absent = ""

// An object is what the model knows about a slot.
type object struct {
	allowed   []string // the contents that it may have; reading it leaves one
	deleted   string   // what an undelete must put into the slot if it is empty
	leftovers []string // earlier deletions, which it may put there otherwise
	etag      string
	staleETag string // of an earlier version
}

func (o *object) exists() bool { return !slices.Contains(o.allowed, absent) }

func (o *object) set(content string) {
	if o.exists() {
		o.staleETag = o.etag
	}
	o.allowed = []string{content}
}

func (o *object) remove() {
	if o.exists() {
		o.deleted = o.allowed[0]
		o.leftovers = append(o.leftovers, o.deleted)
		o.set(absent)
	}
}

// fill puts one of the contents into the slot if it is empty. A recovery never changes an existing object.
func (o *object) fill(contents ...string) {
	if !o.exists() {
		present := slices.DeleteFunc(o.allowed, func(content string) bool { return content == absent })
		o.allowed = slices.Concat(present, contents)
		o.deleted = absent
	}
}

// objects are a person's events and contacts.
type objects map[slot]*object

func (all objects) at(s slot) *object {
	if all[s] == nil {
		all[s] = &object{allowed: []string{absent}}
	}
	return all[s]
}

// names returns the names that have been used in a collection.
func (all objects) names(collection string) (names []string) {
	for s := range all {
		if s.collection == collection {
			names = append(names, s.name)
		}
	}
	slices.Sort(names)
	return names
}

func (all objects) snapshot() objects {
	copied := maps.Clone(all)
	for s, o := range all {
		copied[s] = &object{allowed: slices.Clone(o.allowed)}
	}
	return copied
}

func (all objects) restore(backedUp objects) {
	for s, then := range backedUp {
		if slices.Max(then.allowed) != absent {
			all.at(s).fill(then.allowed...)
		}
	}
}

func (all objects) undelete() {
	for _, o := range all {
		if o.deleted != absent {
			o.fill(o.deleted)
		} else {
			o.fill(append([]string{absent}, o.leftovers...)...)
		}
	}
}

func (all objects) forgetDeleted() {
	for _, o := range all {
		o.deleted, o.leftovers = absent, nil
	}
}
