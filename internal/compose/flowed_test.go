package compose

import (
	"strings"
	"testing"
)

func flow(text string) string { return Flow(text, 1<<30) }

func TestFlowed(t *testing.T) {
	long := strings.Repeat("word ", 40) + "end"
	for _, tt := range []struct{ text, back string }{
		{"", ""},
		{"Hello,\n\nfirst mail.\n\n", "Hello,\n\nfirst mail."},
		{long, long},
		{"> " + long, "> " + long},
		{">> deep\n> > deep too\n>\nanswer", ">> deep\n>> deep too\n>\nanswer"},
		{" stuffed\nFrom here", " stuffed\nFrom here"},
		{"-- \nAnn", "-- \nAnn"},
		{"trailing   \nblanks", "trailing\nblanks"},
		{"a\r\nb\rc\x00d", "a\nb\ncd"},
		{"你好" + long, "你好" + long},
	} {
		sent := flow(tt.text)
		if back := Unflow(sent); back != tt.back {
			t.Errorf("%q came back as %q, want %q", tt.text, back, tt.back)
		}
		for line := range strings.SplitSeq(sent, "\r\n") {
			if len(line) > flowWidth+8 && !strings.Contains(line, "你") {
				t.Errorf("line of %d bytes: %q", len(line), line)
			}
		}
	}
}

func FuzzFlowed(f *testing.F) {
	f.Add("> a b\n\n-- \nc " + strings.Repeat("x ", 50))
	f.Add("\n \n>\n> > x")
	f.Fuzz(func(t *testing.T, text string) {
		once := Unflow(flow(text))
		if again := Unflow(flow(once)); again != once {
			t.Errorf("%q becomes %q and then %q", text, once, again)
		}
	})
}
