package directory

// An addressCache holds the directory's addresses in memory. While they all fit, it is complete,
// and no lookup needs the database, not even for an unknown address. Otherwise it holds recently
// used addresses in two generations. It is not safe for concurrent use.
type addressCache struct {
	limit    int           // in bytes
	complete bool          // an address that is not in young does not exist
	young    *addressTable // takes precedence over old
	old      *addressTable // empty while the cache is complete
}

func newAddressCache(limit int) *addressCache {
	return &addressCache{limit: limit, complete: true, young: newAddressTable(), old: newAddressTable()}
}

// get returns the entry for an address, or false on a cache miss.
func (a *addressCache) get(domain int64, local string) (entry, bool) {
	e, ok := a.young.get(domain, local)
	if ok || a.complete {
		return e, true
	}
	if e, ok = a.old.get(domain, local); ok {
		a.put(domain, local, e)
	}
	return e, ok
}

// put stores the entry for an address.
func (a *addressCache) put(domain int64, local string, e entry) {
	if a.complete && e.kind == kindNone {
		a.young.drop(domain, local)
		return
	}
	a.young.set(domain, local, e)
	switch {
	case a.complete && a.young.bytes > a.limit:
		a.discardAll()
	case !a.complete && a.young.bytes > a.limit/2:
		a.young, a.old = newAddressTable(), a.young
	}
}

// discardAll empties the cache and marks it as incomplete.
func (a *addressCache) discardAll() {
	a.complete, a.young, a.old = false, newAddressTable(), newAddressTable()
}
