package console

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

func TestUnfinishedMailPagesOfferToContinue(t *testing.T) {
	rd, err := newRenderer(time.Now)
	if err != nil {
		t.Fatal(err)
	}
	problems := []string{"shard <3> is unavailable"}
	for name, c := range map[string]struct {
		page mailPage
		want []string
	}{
		"search":  {mailPage{Found: &admin.MailMatches{Problems: problems}}, []string{`name="id" value="abc"`, "Search again"}},
		"removal": {mailPage{Removal: &admin.MailRemoval{Problems: problems, Notes: []string{"2 copies are queued"}}}, []string{`name="id" value="abc"`, "Search again", "2 copies are queued."}},
		"undo":    {mailPage{Restored: &admin.MailRestored{Problems: problems}}, []string{`name="undo" value="abc"`, "Undo again", `action="/mail/undo"`}},
	} {
		c.page.ID = "abc"
		c.page.Next = "cursor"
		c.page.Incomplete = true
		v := &request{r: httptest.NewRequest("POST", "/mail", nil), session: &session{token: newToken()}}
		var b strings.Builder
		if err := rd.execute(&b, "mail", view{Page: &c.page, request: v}); err != nil {
			t.Fatal(err)
		}
		for _, text := range append(c.want, "Shard &lt;3&gt; is unavailable.", `name="after" value="cursor"><input type="hidden" name="incomplete"`) {
			if !strings.Contains(b.String(), text) {
				t.Errorf("the page of the %s lacks %q", name, text)
			}
		}
	}
}
