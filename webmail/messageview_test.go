package webmail

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Whoever reads a message can see by which addresses it came and went, also where nothing can be pointed at; and of one's own
// who had a blind copy.
func TestHeads(t *testing.T) {
	s := newSite(t)
	var many []string
	for i := range 12 {
		many = append(many, string(rune('a'+i))+"@example.net")
	}
	s.keep("Sent", "From: Alice <alice@example.org>\nReply-To: Office <office@example.org>\nTo: "+strings.Join(many, ", ")+"\nBcc: Carol <carol@example.net>\nSubject: Hello\n\nx\n")
	s.shows("/message?folder=Sent&uid=1", "to a, b, c, d, e, f, g, h and 4 more · bcc Carol · ", "Office &lt;office@example.org&gt;", "l &lt;l@example.net&gt;", "Carol &lt;carol@example.net&gt;")
	s.keep("INBOX", "From: Bob <bob@example.net>\nReply-To: Bob <bob@example.net>\nSubject: Hello\n\nx\n")
	page := s.shows("/message?folder=INBOX&uid=1", "-Reply-To")
	if d := cmp.Diff(1, strings.Count(page, "Bob &lt;bob@example.net&gt;")); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}
