package directory

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/feature"
)

// leakedEntry returns an entry with the secret "hunter2", as earlier versions recorded it.
func leakedEntry(call int) AuditEntry {
	e := sampleEntry
	e.Call = int64(call)
	e.Target = "https://ann:hunter2@a.example"
	e.Request = `{"account":"{\"id\":1,\"hash\":\"hunter2…","address":"ann@a.example"}`
	return e
}

// expectEntries checks that list has count entries like want.
func expectEntries(t *testing.T, when string, list []AuditEntry, count int, want AuditEntry) {
	t.Helper()
	if len(list) != count {
		t.Errorf("%s: %d entries, want %d", when, len(list), count)
	}
	for _, e := range list {
		want.ID = e.ID
		want.Call = e.Call
		if fmt.Sprint(e) != fmt.Sprint(want) {
			t.Fatalf("%s: got %v, want %v", when, e, want)
		}
	}
}

func (l local) storedAudit() []AuditEntry {
	list, err := l.state.db.auditEntries("")
	if err != nil {
		l.t.Fatal(err)
	}
	return list
}

func TestAuditLogIsRedacted(t *testing.T) {
	const count = auditPerPage + 2
	level := feature.RedactedAudit.Level()
	redacted := sampleEntry
	redacted.Target = "https://(redacted)"
	redacted.Request = `{"account":"(redacted)","address":"ann@a.example"}`

	l := newLocal(t, 1, level-1)
	for call := range count {
		l.must(Audited{Entry: leakedEntry(call)})
	}
	l.must(SetLevel{level - 1})
	if _, err := l.propose(t.Context(), SetLevel{level}); err == nil {
		t.Fatal("the level rose above that of a node")
	}
	expectEntries(t, "stored below the level", l.storedAudit(), count, leakedEntry(0))

	read, _ := l.AuditLog(math.MaxUint64, count)
	expectEntries(t, "read", read, count, redacted)
	var dumped []AuditEntry
	for _, page := range l.pages(func(int) {}) {
		dumped = append(dumped, page.Audit...)
		if page.Head != nil && page.Head.Version == fmt.Sprintf("%s-%016x", page.Head.Cluster, l.state.dumpVersion) {
			t.Error("a backup would reuse the pages of an earlier version")
		}
	}
	expectEntries(t, "dumped", dumped, count, redacted)

	restored := newLocal(t, 1, level-1)
	if err := restored.Load(t.Context(), &Dump{Audit: l.storedAudit()}); err != nil {
		t.Fatal(err)
	}
	expectEntries(t, "restored", restored.storedAudit(), count, redacted)

	l.must(UpdateNode{ID: 1, NodeInfo: NodeInfo{Level: level}}, SetLevel{level})
	expectEntries(t, "rewritten", l.storedAudit(), count, redacted)
	l.must(Audited{Entry: leakedEntry(-1)}, RecordAudit{[]AuditEntry{leakedEntry(-2)}})
	expectEntries(t, "stored at the level", l.storedAudit(), count+2, redacted)
}

func TestRedactedEntryStaysWithinTheLimits(t *testing.T) {
	e := sampleEntry
	e.Target = strings.Repeat("x", MaxAuditField-4) + "://@"
	e.Request = `{"a":"` + strings.Repeat("x", MaxAuditRequest-12) + `://@"}`
	if _, err := Decode(Encode(RecordAudit{[]AuditEntry{e.Redacted()}})); err != nil {
		t.Error(err)
	}
}
