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
		"J. Doe":          {{"J. Doe", 6, false}},
		`"a b"@x`:         {{`"a b"@x`, 7, false}},
	} {
		got, err := Find(list)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %v, %v; want %v", list, got, err, want)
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
