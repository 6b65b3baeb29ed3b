package main

import (
	"io"
	"strings"
	"testing"
)

func TestAliasMemberFiles(t *testing.T) {
	t.Parallel()
	const both = "a@x b@x"
	for text, want := range map[string]string{
		"a@x\nb@x": both, "a@x, b@x": both, "a@x;b@x;": both, "\"a@x\"\r\"b@x\"\u00a0\r\x1a": both, "E-Mail\na@x;\n;\nb@x;": both,
		"\xff\xfea\x00@\x00x\x00\n\x00b\x00@\x00x\x00": both, "Lee, Ann <a@x>\nmailto:b@x": both, "Ann <a@x>; Bob <b@x>": both,
		"Group Email [Required],Member Email,Member Role\ng@x,a@x,OWNER\ng@x,b@x,MEMBER": both,
		`"a,b"@x`: `"a,b"@x`, "a|b@x": "a|b@x", "@x\na@x": "@x a@x", "Staff\nName;Email\nAnn;a@x\nBob;b@x": both,
		"ann\nb@x": "", "ann,b@x": "", "name,email\nAnn,a@x\nBob,": "", "user,email\na@x,b@x": "",
	} {
		got, err := (&aliasArgs{File: "-"}).readFile(stdio{strings.NewReader(text), io.Discard, io.Discard, environOf(t)})
		if strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}
