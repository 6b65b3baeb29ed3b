package origto

import (
	"slices"
	"strings"
	"testing"
	"unicode"
)

func FuzzField(f *testing.F) {
	for limit := range 50 {
		f.Add(`a "b,c" * d`, limit)
	}
	f.Add(strings.Repeat("a ", Max), 1000)
	f.Fuzz(func(t *testing.T, text string, limit int) {
		First([]byte(text))
		if strings.ContainsFunc(text, unicode.IsControl) {
			return
		}
		var l List
		locals := strings.Split(text, " ")
		for _, local := range locals {
			l.Add(local + "@x")
		}
		field := l.Field(limit)
		if field == "" {
			return
		}
		_, got, _ := Cut([]byte(field))
		n := len(got.Addresses)
		if len(field) > limit || !slices.Equal(got.Addresses, l.Addresses[:n]) || got.Truncated != (n < len(locals)) {
			t.Errorf("limit %d: got %+v from %q, want the start of %+v", limit, got, field, l)
		}
	})
}
