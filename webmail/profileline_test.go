package webmail

import "testing"

func TestProfileKeepsIdeographicSpace(t *testing.T) {
	t.Parallel()
	if got := profileLine("\u3000山田\u3000太郎\nJr\x00\u3000"); got != "山田\u3000太郎 Jr" {
		t.Errorf("got %q", got)
	}
}
