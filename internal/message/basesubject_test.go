package message

import (
	"regexp"
	"strings"
	"testing"
)

func TestBaseSubject(t *testing.T) {
	for _, tt := range []struct {
		subject, base string
		answer        bool
	}{
		{"", "", false},
		{"hello", "hello", false},
		{"  hello \t  world ", "hello world", false},
		{"Re: hello", "hello", true},
		{"RE:re :Fw: fwd:hello", "hello", true},
		{"re: ", "", true},
		{"re", "re", false},
		{"reply: x", "reply: x", false},
		{"fwdx: y", "fwdx: y", false},
		{"Aw: x", "Aw: x", false}, // no other language is known
		{"Re[2]: x", "x", true},
		{"re [a b]  : x", "x", true},
		{"re[2][3]: x", "re[2][3]: x", false},
		{"[list] hello", "hello", false},
		{"[list] Re: hello", "hello", true},
		{"[a][b] [c] Re: [d] hello", "hello", true},
		{"[list]", "[list]", false},
		{"[a] [b]", "[b]", false},
		{"re: [b]", "[b]", true},
		{"[a] re:", "", true},
		{"[open hello", "[open hello", false},
		{"[a[b] c", "[a[b] c", false},
		{"hello (fwd)", "hello", true},
		{"hello (FWD) (fwd)  ", "hello", true},
		{"(fwd)", "", true},
		{"hello (fwd) x", "hello (fwd) x", false},
		{"[Fwd: hello]", "hello", true},
		{"[fwd: [Fwd: Re: hello (fwd)]]", "hello", true},
		{"[list] [fwd: re: x]", "x", true},
		{"[fwd: x] y", "y", false},
		{"[fwd: x", "[fwd: x", false},
		{"[fwd:]", "", true},
		{"Re: Grüße", "Grüße", true},
	} {
		if base, isReply := BaseSubject(tt.subject); base != tt.base || isReply != tt.answer {
			t.Errorf("%q: got %q, %t, want %q, %t", tt.subject, base, isReply, tt.base, tt.answer)
		}
	}
}

// TestLongSubjects would not end if a subject took more than linear time.
func TestLongSubjects(t *testing.T) {
	const n = 1 << 18
	for _, part := range []string{"[a]", "[", "re:", "re[", "[fwd:", "(fwd)", " ", "[a] re", "fwd[a]"} {
		BaseSubject(strings.Repeat(part, n))
		BaseSubject(strings.Repeat(part, n) + "x")
		BaseSubject(strings.Repeat(part, n) + strings.Repeat("]", n))
	}
}

// stepwise has the rules of RFC 5256 as they stand there.
func stepwise(s string) (string, bool) {
	const blob = `\[[^\[\]]*\][ \t]*`
	trailer := regexp.MustCompile(`(?i)(\(fwd\)|[ \t])$`)
	leader := regexp.MustCompile(`(?is)^(((` + blob + `)*(re|fwd?)[ \t]*(` + blob + `)?:)|[ \t])`)
	label := regexp.MustCompile(`(?s)^` + blob)
	forward := regexp.MustCompile(`(?is)^\[fwd:(.*)\]$`)
	s = regexp.MustCompile(`[ \t]+`).ReplaceAllString(s, " ")
	isReply := false
	for {
		for m := trailer.FindString(s); m != ""; m = trailer.FindString(s) {
			s, isReply = s[:len(s)-len(m)], isReply || m != " "
		}
		for more := true; more; {
			more = false
			if m := leader.FindString(s); m != "" {
				s, isReply, more = s[len(m):], isReply || m != " ", true
			}
			if m := label.FindString(s); m != "" && len(m) < len(s) {
				s, more = s[len(m):], true
			}
		}
		m := forward.FindStringSubmatch(s)
		if m == nil {
			return s, isReply
		}
		s, isReply = m[1], true
	}
}

func FuzzBaseSubject(f *testing.F) {
	for _, s := range []string{"Re: [x] Fwd[2]: y (fwd)", "[fwd: [a][b] re: [fwd: ]]", "[a] [", "re: \t[b]", "fw [", "[a]re:[b](fwd)"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if strings.ContainsAny(s, "\r\n") || len(s) > 1000 {
			return // SubjectText has none
		}
		base, isReply := BaseSubject(s)
		if want, said := stepwise(s); base != want || isReply != said {
			t.Errorf("%q: got %q, %t, want %q, %t", s, base, isReply, want, said)
		}
	})
}
