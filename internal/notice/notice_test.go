package notice

import (
	"fmt"
	"strings"
	"testing"
)

func TestNoticesFitInAHeader(t *testing.T) {
	t.Parallel()
	Add(t.Context(), "nobody receives this")
	var got []string
	outer := With(t.Context(), func(text string) { t.Errorf("the outer receiver got %q", text) })
	ctx := With(outer, func(text string) { got = append(got, text) })
	for i := range 4 * maxNotices {
		Add(ctx, fmt.Sprint(i/2, "\r\n", strings.Repeat("x", 4*maxLength)))
	}
	if len(got) != maxNotices+1 || got[maxNotices] != omitted {
		t.Fatalf("got %.20q, want %d notices and a remark on the rest", got, maxNotices)
	}
	for i, text := range got[:maxNotices] {
		fits := len(text) <= maxLength && !strings.ContainsAny(text, "\r\n")
		if !fits || !strings.HasPrefix(text, fmt.Sprint(i)) {
			t.Errorf("notice %d is %q", i, text)
		}
	}
}
