package delivery

import (
	"testing"

	"github.com/covey-mail/covey"
)

func TestWriterOf(t *testing.T) {
	for _, tt := range []struct {
		fields            string
		submitter, writer covey.AccountID
	}{
		{"", 0, 0},
		{"X-Covey-Submitter: 7\r\n", 7, 7},
		{"X-Covey-Submitter: 7 no-bounces\r\n", 7, 7},
		{"X-Covey-Submitter: 7 by 8\r\n", 7, 8},
		{"X-Covey-Submitter: 7 no-bounces by 8\r\n", 7, 8},
		{"Authentication-Results: a;\r\n X-Covey-Submitter: 7\r\n", 0, 0},
	} {
		whole := append(prefix("a@example.org", "b@example.org"), tt.fields...)
		_, submitter := CutSubmitter(whole)
		if submitter != tt.submitter || writerOf(whole) != tt.writer || writerOf([]byte(tt.fields)) != tt.writer {
			t.Errorf("%q: submitter %d and writer %d, want %d and %d", tt.fields, submitter, writerOf(whole), tt.submitter, tt.writer)
		}
	}
}
