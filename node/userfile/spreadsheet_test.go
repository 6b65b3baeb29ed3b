package userfile

import (
	"encoding/csv"
	"strings"
	"testing"
)

func TestSpreadsheetText(t *testing.T) {
	for cell, want := range map[string]string{
		"ann+news@example.org": "ann+news@example.org", "=1+1@example.org": "'=1+1@example.org", "@example.org": "'@example.org",
		"-a@example.org": "'-a@example.org", `"=1;+2"@example.org`: `"'=1;'+2"@example.org`, " \t=1": " \t'=1", "42": "42",
	} {
		if got := SpreadsheetText(cell); got != want {
			t.Errorf("%q becomes %q, want %q", cell, got, want)
		}
	}
}

func FuzzSpreadsheetText(f *testing.F) {
	f.Add("a;=1\n\"+2")
	f.Fuzz(func(t *testing.T, cell string) {
		r := csv.NewReader(strings.NewReader(SpreadsheetText(cell)))
		r.Comma, r.LazyQuotes, r.FieldsPerRecord = ';', true, -1
		rows, _ := r.ReadAll()
		for _, row := range rows {
			for _, c := range row {
				if c = strings.TrimSpace(c); c != "" && strings.Contains("=+-@", c[:1]) {
					t.Errorf("%q has the formula %q", cell, c)
				}
			}
		}
	})
}
