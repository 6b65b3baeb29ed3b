package console

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

// The imports of the other tests are too short to be seen in these states.
func TestImportStatusPage(t *testing.T) {
	rd, err := newRenderer(time.Now)
	if err != nil {
		t.Fatal(err)
	}
	for want, job := range map[string]admin.ImportJob{
		`<progress max="200" value="50"`:             {Running: true},
		"after 50 lines.</strong> The disk is full.": {Problem: "the disk is full"},
	} {
		job.Total, job.Result = 200, admin.ImportResult{Added: 47, Same: 2, Failed: 1}
		var b strings.Builder
		err := rd.execute(&b, "import-status", view{Page: importStatus{ImportJob: job, ID: "j"}})
		if page := b.String(); err != nil || !strings.Contains(page, want) || strings.Contains(page, "data-live") != job.Running || strings.Contains(page, "is complete") {
			t.Errorf("want %q, got %v:\n%s", want, err, page)
		}
	}
}
