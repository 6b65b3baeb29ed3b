package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func TestControlsAreVisible(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"plain\ttext\n": "plain\ttext\n", "Müller 中文 👩‍🚀\n": "Müller 中文 👩‍🚀\n",
		"\x1b[2J\a\r": `\u001b[2J\u0007\u000d`, "a\u202egpj.exe": `a\u202egpj.exe`, "\u2066x\u2069": `\u2066x\u2069`,
		"\u009b1m\x7f": `\u009b1m\u007f`, "\x9b1m": `\x9b1m`, "\ufffd": "\ufffd",
	} {
		var out bytes.Buffer
		if n, err := (printer{w: &out}).Write([]byte(in)); n != len(in) || err != nil || out.String() != want {
			t.Errorf("%q: got %q, %d, %v; want %q", in, out.String(), n, err, want)
		}
	}
}

// A script reads what was there, and a terminal shows it.
func TestControlsInJSONAndTables(t *testing.T) {
	t.Parallel()
	const name = "a\u202eb\u009bc\x1bd\ne\tf"
	var out bytes.Buffer
	std := stdio{out: printer{w: &out}}
	if err := std.json(name); err != nil {
		t.Fatal(err)
	}
	var back string
	if err := json.Unmarshal(out.Bytes(), &back); err != nil || back != name || bytes.ContainsAny(out.Bytes(), "\u202e\u009b\x1b") {
		t.Errorf("got %q from %s, %v", back, out.Bytes(), err)
	}
	out.Reset()
	if err := std.table("name size", [][]string{{name, "1"}}); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); strings.Count(got, "\n") != 2 || !strings.HasSuffix(got, `a\u202eb\u009bc\u001bd\ne\tf  1`+"\n") {
		t.Errorf("got %q", got)
	}
}
