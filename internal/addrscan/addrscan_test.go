package addrscan

import (
	"slices"
	"testing"
)

func TestFind(t *testing.T) {
	t.Parallel()
	for list, want := range map[string][]Address{
		" , <>, none:;":   nil,
		"bob carol":       {{"bob", 3, true}, {"carol", 9, false}},
		"a (A)\r\n b@x,c": {{"a", 1, true}, {"b@x", 11, false}, {"c", 13, false}},
		"a@x.\u00a0b@x":   {{"a@x.", 4, true}, {"b@x", 9, false}},
		"Jo Doe < jo >":   {{"jo", 11, false}},
		"my team: a;":     {{"a", 10, false}},
		"a(A)@x":          {{"a@x", 6, false}},
		"bob @x ":         {{"bob @x", 6, false}},
		"A <a>, b":        {{"a", 4, false}, {"b", 8, false}},
		"<@r,@s:a@x>":     {{"a@x", 10, false}},
		"<r:a>,<@x>":      {{"r:a", 4, false}, {"@x", 9, false}},
		`"Jo" a`:          {{`"Jo" a`, 6, false}},
		"J. Doe":          {{"J. Doe", 6, false}},
		`"a b"@x`:         {{`"a b"@x`, 7, false}},
	} {
		got, err := Find(list)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %v, %v; want %v", list, got, err, want)
		}
	}
}

func TestTokens(t *testing.T) {
	t.Parallel()
	for _, token := range []string{"ö", `"a\"b"`, `(a(b)")`, `<"a>"@x>`, "[::1]"} {
		if got := TokenLength(token + token); got != len(token) {
			t.Errorf("%s: got %d, want %d", token, got, len(token))
		}
	}
	for _, list := range []string{`a, "b`, "(a(b)", `<a">`, `[a\`} {
		if got, err := Find(list); err == nil {
			t.Errorf("%s: got %v, want an error", list, got)
		}
	}
}

func FuzzFind(f *testing.F) {
	f.Add("g: \"a\" <@r:b@c> (d), e f\xff;")
	f.Fuzz(func(t *testing.T, list string) {
		found, _ := Find(list)
		previous := 0
		for _, a := range found {
			if a.End <= previous || a.End > len(list) || list[a.End-1] != a.Text[len(a.Text)-1] {
				t.Fatalf("%q: wrong offset in %v", list, found)
			}
			previous = a.End
		}
	})
}
