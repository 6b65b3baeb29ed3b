package setup

import "testing"

func TestPostmasterFollowsItsAddress(t *testing.T) {
	r := newRig(t)
	setting := func(address string) string { return "[settings]\npostmaster = '" + address + "'\n" }
	r.plans(setting("nobody@a.test"), "*unknown address nobody@a.test")
	file := tables("domain", "name = 'c.test'") + tables("alias", "address = 'ops@c.test', targets = ['x@far.test']") + setting("ops@c.test")
	r.applies(file, "create domain c.test", "create*ops@c.test", "set*postmaster")
	r.plans(file)
}
