package webmail

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// BenchmarkManyFolders is the Inbox of somebody with 9,000 folders, in a tree and side by side.
func BenchmarkManyFolders(b *testing.B) {
	for name, pattern := range map[string]string{"tree": "folder %d/%d", "flat": "folder %d %d"} {
		b.Run(name, func(b *testing.B) {
			v := visitOf(b, mailboxtest.OnDisk(b, 1), "/")
			v.r.Header.Set("Accept-Encoding", "gzip")
			for i := range 9000 {
				if err := v.mail.Create(b.Context(), fmt.Sprintf(pattern, i/100, i%100), storage.NoUse); err != nil {
					b.Fatal(err)
				}
			}
			length := 0
			for b.Loop() {
				w := httptest.NewRecorder()
				v.w, v.folderCache = w, nil
				if err := (listHandler{v}).showList(); err != nil {
					b.Fatal(err)
				}
				length = w.Body.Len()
			}
			b.ReportMetric(float64(length), "B/page")
		})
	}
}
