package inspect

import (
	"testing"

	"zombiezen.com/go/sqlite"
)

func TestSumOfRows(t *testing.T) {
	conn, err := sqlite.OpenConn(":memory:", sqlite.OpenReadWrite)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	sum := func(rows string) string {
		s, err := Select("rows", "VALUES "+rows).Sum(conn)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for _, tt := range []struct {
		a, b  string
		equal bool
	}{
		{"(1), (2)", "(2), (1)", true},
		{"(NULL, NULL, NULL)", "(0, '', x'')", true},
		{"('a')", "(x'61')", true},
		{"(1)", "(1), (2), (2)", false},
		{"(1)", "(1), (NULL)", false},
		{"(1, 2), (3, 4)", "(1, 4), (3, 2)", false},
		{"('ab', 'c')", "('a', 'bc')", false},
		{"(0, 1)", "(1, 0)", false},
		{"(1)", "('1')", false},
		{"(1)", "(1.5)", false},
		{"(CAST(x'610062' AS TEXT))", "(CAST(x'610063' AS TEXT))", false},
	} {
		if got := sum(tt.a) == sum(tt.b); got != tt.equal {
			t.Errorf("%s and %s: equal is %v, want %v", tt.a, tt.b, got, tt.equal)
		}
	}
}
