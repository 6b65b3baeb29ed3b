package main

import (
	"strings"
	"testing"
)

func TestObjectsAreCompared(t *testing.T) {
	name, data := davEvent(10)
	changed := func(from, to string) davObjects { return davObjects{name: strings.ReplaceAll(data, from, to)} }
	for what, tt := range map[string]struct {
		got  davObjects
		same bool
	}{
		"line endings":  {changed("\r", ""), true},
		"added line":    {changed("UID:", "SEQUENCE:0\r\nUID:"), true},
		"other summary": {changed("Meeting 10", "Meeting 100"), false},
		"no rule":       {changed("RRULE:FREQ=YEARLY\r\n", ""), false},
		"no data":       {davObjects{name: ""}, false},
		"other name":    {davObjects{"other": data}, false},
		"extra object":  {davObjects{name: data, "other": data}, false},
	} {
		err := davObjects{name: data}.compare(tt.got)
		if (err == nil) != tt.same {
			t.Errorf("%s: got %v, want same = %v", what, err, tt.same)
		}
	}
}
