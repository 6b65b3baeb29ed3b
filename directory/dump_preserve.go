package directory

import "github.com/covey-mail/covey"

// A dumpChange lists the parts of a dump that a command may change. It leaves out aliases, which
// putAlias and deleteAlias save, and what a dump copies when it begins, such as domains and shares.
type dumpChange struct {
	addresses []covey.Address // of accounts
	accounts  []covey.AccountID
	keys      []string // domains whose DKIM keys may change
	headOnly  bool     // no page other than the head can change
}

// preserve saves the entries that are about to change, for the dumps in progress. The caller must
// hold mu.
func (s *State) preserve(c dumpChange) {
	for _, d := range s.dumpers {
		if d.err != nil || d.db != s.db {
			continue
		}
		for _, addr := range c.addresses {
			d.preserveAddress(addr)
		}
		for _, id := range c.accounts {
			d.preserveAccount(id)
		}
		for _, name := range c.keys {
			d.preserveKeys(name)
		}
	}
}

func (d *dumper) preserveAddress(addr covey.Address) {
	current, err := d.state.read(addr)
	if d.note(0, err); current.account != nil {
		d.preserveAccount(current.account.ID)
	}
}

func (d *dumper) preserveAccount(id covey.AccountID) {
	if _, saved := d.oldAccounts[id]; saved || id < d.nextAccount || id >= d.endAccount {
		return
	}
	old, err := d.db.dumpAccount(id)
	d.oldAccounts[id] = old
	size := 0
	if old != nil {
		size = len(appendDumpedAccount(nil, *old))
	}
	d.note(size, err)
}

func (d *dumper) preserveKeys(name string) {
	domain, ok := d.state.domains[name]
	if _, saved := d.oldKeys[domain.id]; !ok || saved || len(d.domains) == 0 || domain.id < d.domains[0].id {
		return
	}
	old, err := d.db.dumpKeys(domain.id)
	d.oldKeys[domain.id] = old
	d.note(len(appendDumpedDomain(nil, DumpedDomain{Keys: old})), err)
}

// preserveAlias saves an alias that is about to be created, changed or removed, for the dumps in
// progress. The caller must hold mu.
func (s *State) preserveAlias(addr covey.Address) {
	key := aliasKey{s.domains[addr.Domain].id, addr.Local}
	for _, d := range s.dumpers {
		if _, saved := d.oldAliases[key]; saved || d.err != nil || key.compare(d.lastAlias) <= 0 {
			continue
		}
		current, err := s.read(addr)
		old := DumpedAlias{Address: DumpedAddress(addr), Origin: current.aliasOrigin, Options: current.aliasOptions}
		for _, r := range current.references() {
			old.addTarget(r)
		}
		for _, r := range current.senders {
			old.addSender(r)
		}
		for _, r := range current.except {
			old.addException(r)
		}
		if d.oldAliases[key] = nil; old.Targets != nil {
			d.oldAliases[key] = &old
		}
		d.note(len(appendDumpedAlias(nil, old)), err)
	}
}

// note records the outcome of saving an entry of the given encoded size. An error fails the dump,
// not the command.
func (d *dumper) note(size int, err error) {
	const overhead = 256 // for the structs and the map entry
	if size > 0 {
		d.oldBytes += size + overhead
	}
	if err == nil && d.oldBytes > maxPreserved {
		err = covey.Errorf(covey.Unavailable, "too many accounts or aliases changed during the dump; try again when the bulk change has finished")
	}
	if d.err == nil {
		d.err = err
	}
}
