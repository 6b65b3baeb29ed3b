package backup

import (
	"testing"

	"github.com/covey-mail/covey/directory"
)

func TestAuditLogOfAnOlderNodeIsRedacted(t *testing.T) {
	f := newFixture(t, 1, 1)
	f.audit = []directory.AuditEntry{{Request: `{"account":"{\"hash\":\"secret\"}"}`}}
	var got []directory.AuditEntry
	err := must(f.repo.OpenRunID(f.ctx, f.run().ID)).Directory(f.ctx, func(page *directory.Dump) error {
		got = append(got, page.Audit...)
		return nil
	})
	if err != nil || len(got) != 1 || got[0].Request != `{"account":"(redacted)"}` {
		t.Errorf("got %v, %v", got, err)
	}
}
