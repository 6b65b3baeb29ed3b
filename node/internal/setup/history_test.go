package setup

import (
	"cmp"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

func (r *rig) audit(e directory.AuditEntry) {
	r.t.Helper()
	last, err := r.Directory.AuditLog(math.MaxUint64, 1)
	r.must(nil, err)
	e.Call = 1
	if len(last) > 0 {
		e.Call += last[0].Call
	}
	e.Time = time.Now()
	e.Who = cmp.Or(e.Who, "root")
	e.Outcome = cmp.Or(e.Outcome, directory.AuditOutcome(nil))
	r.must(nil, r.Directory.RecordAudit(r.t.Context(), e, 0))
}

func setOf(names ...string) map[string]bool {
	set := make(map[string]bool)
	for _, name := range names {
		set[name] = true
	}
	return set
}

func TestHistoryComesFromTheAuditLog(t *testing.T) {
	r := newRig(t)
	for _, e := range []directory.AuditEntry{
		{Who: firstCaller, Operation: admin.UserAdd, Target: "own@a.test"},
		{Who: firstCaller, Operation: admin.AliasAdd, Target: "alias@a.test"},
		{Operation: admin.UserAdd, Target: "failed@a.test", Outcome: directory.AuditOutcome(covey.Denied)},
		{Operation: admin.UserAdd, Target: "Started@A.test", Outcome: directory.AuditStarted},
		{Operation: admin.AliasAdd, Target: "@a.test"},
		{Operation: admin.MailSearch, Target: "searched@a.test"},
		{Operation: admin.MailRemove, Target: "searched@a.test"},
		{Operation: admin.MailRemove + ".result", Target: "searched@a.test"},
		{Operation: admin.MailUndo, Target: "searched@a.test"},
		{Operation: admin.BackupSet},
		{Operation: admin.ClusterSet, Request: `{"quota":"1"}`},
		{Operation: admin.RouteAdd, Target: "gateway 10.0.0.1"},
		{Operation: admin.RouteRemove, Target: "sender A.test"},
		{Operation: admin.DomainRemove, Target: "B.test"},
		{Operation: admin.DomainRequire, Target: "c.test"},
		{Operation: admin.DomainLanguage, Target: "d.test"},
		{Operation: admin.DomainColleagues, Target: "e.test"},
		{Operation: admin.DomainSet, Target: "f.test"},
	} {
		r.audit(e)
	}
	for range 200 {
		r.audit(directory.AuditEntry{Operation: admin.DomainAdd, Target: "added.test"})
	}
	want := &history{
		accounts: setOf("own@a.test"), settings: setOf("quota"), backupSet: true,
		byHand: setOf("started@a.test", "@a.test", "gateway 10.0.0.1/32", "sender a.test", "b.test", "c.test", "d.test", "e.test", "f.test"),
	}
	if got, err := readHistory(r.Directory); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestFirstSetupYieldsToChangesByHand(t *testing.T) {
	r := newRig(t)
	r.past = &history{accounts: setOf("ann@a.test", "gone@a.test"), settings: setOf("quota"), byHand: setOf("b.test", "x@a.test", "gateway 10.0.0.1/32")}
	r.plans("settings = {quota = 5, webmail_url = 'https://a.test'}", "set setting webmail_url*", "skip*quota was changed by hand")
	r.plans(tables("domain", "name = 'b.test'", "name = 'c.test'"), "create domain c.test", "skip*changed by hand")
	r.plans(tables("route", "kind = 'gateway', match = '10.0.0.1'", "kind = 'sender', match = 'b.test', via = 'h'"), "skip*changed by hand", "skip*removed by hand")
	for address, want := range map[string]string{
		"ann@a.test": "set*role", "bob@a.test": "skip*created by hand", "gone@a.test": "skip*removed by hand",
		"x@a.test": "skip*changed by hand", "x@b.test": "skip: domain b.test was removed by hand",
	} {
		r.plans(tables("account", "role = 'operator', address = '"+address+"'"), want)
	}
	r.plans(tables("account", "address = 'ann@a.test', role = 'domain-admin', domains = ['a.test', 'b.test']"), "skip*removed by hand")
	left := aliasTo("y@a.test", "x@a.test", "ann@a.test")
	r.plans(tables("alias", left, aliasTo("z@a.test", "y@a.test"), aliasTo("@a.test", "@b.test")), "skip: domain*", "skip: alias y@*", "skip: alias z@*")
	r.plans(tables("alias", aliasTo("y@a.test", "x@b.test"))+tables("account", "address = 'x@b.test'"), "skip: domain*", "skip: alias y@*")
	r.plans(tables("alias", left, aliasTo("z@a.test", "typo@a.test")), "invalid*does not exist")
	r.plans(tables("alias", aliasTo("z@a.test", "z@a.test")), "invalid*no loop")
}
