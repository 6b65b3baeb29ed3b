package mailrule

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/message"
)

func TestOnlyALostFileNameCountsAsAMatch(t *testing.T) {
	const text, pdf = "Content-Type: text/plain; charset=utf-8\n\nhi\n", "Content-Type: a/b; name=a.pdf\n\nx\n"
	long := strings.Repeat("x", 5000)
	noBudget := strings.Repeat("To: "+strings.Repeat("x", 90)+" <a@b.test>\n", 900) + strings.Repeat("Delivered-To: a\n", 100)
	table := NewTable([]Rule{rule("r", Reject, Conditions{Attachments: list("*.exe")})})
	for name, tc := range map[string]struct {
		text string
		want bool
	}{
		"source route":     {"To: <@a.test:b@c.test>\n" + pdf, false},
		"many addresses":   {strings.Repeat("To: a@b.test\n", 1001) + pdf, false},
		"long subject":     {"Subject: " + long + "\n" + pdf, false},
		"two subjects":     {"Subject: a\nSubject: b\n" + pdf, false},
		"long field":       {"To: " + strings.Repeat(long, 14) + "\n" + pdf, false},
		"long parameter":   {"Content-Type: a/b; x=" + long + "; name=a.pdf\n\n", false},
		"no budget, text":  {noBudget + "Content-Disposition: inline\n" + text, false},
		"no budget, name":  {noBudget + "Content-Type: text/plain; name=a.exe\n\n", true},
		"no budget, file":  {noBudget + "Content-Disposition: inline; filename=a.exe\n\n", true},
		"no budget, parts": {noBudget + "Content-Type: multipart/x; boundary=b\n\n--b\nContent-Type: a/b; name=a.exe\n\n--b--\n", true},
		"long name":        {"Content-Type: a/b; name=" + long + ".exe\n\n", true},
		"long segments":    {"Content-Type: a/b; name*0=" + long[:3000] + "; name*1=" + long[:3000] + ".exe\n\n", true},
		"long type":        {"Content-Type: a/b; (" + strings.Repeat(long, 14) + ") name=a.exe\n\n", true},
		"long boundary":    {"Content-Type: multipart/mixed; boundary=" + long + "\n\n--" + long + "\nContent-Type: a/b; name=a.exe\n\n", true},
		"long header":      {strings.Repeat("X: "+long+"\n", 220) + "Content-Type: a/b; name=a.exe\n\n", true},
		"many parameters":  {"Content-Type: a/b" + manyParameters() + "; name=a.exe\n\n", true},
		"many parts":       {"Content-Type: multipart/mixed; boundary=b\n\n" + strings.Repeat("--b\n\n", message.MaxParts) + "--b\nContent-Type: a/b; name=a.exe\n\n", true},
	} {
		m := incoming(t, tc.text)
		if m.Summary.Flags&message.Truncated == 0 {
			t.Errorf("%s exceeds no limit", name)
		}
		if got := table.Begin(Origin{}, nil).Message(m) != nil; got != tc.want {
			t.Errorf("%s: matched: %v", name, got)
		}
	}
}

func manyParameters() (text string) {
	for i := range message.MaxParams {
		text += "; p" + strings.Repeat("x", i) + "=1"
	}
	return text
}

func TestEveryFormOfAFileNameIsTried(t *testing.T) {
	table := NewTable([]Rule{rule("r", Reject, Conditions{Attachments: list("*.exe")})})
	for _, field := range []string{
		"Content-Disposition: attachment; filename=a.txt; filename*=utf-8''a%2Eexe",
		"Content-Disposition: attachment; filename=a.txt; filename*0=a; filename*1=.exe",
		"Content-Type: a/b; name=a.txt; name*=utf-8''a.exe",
		"Content-Type: application; name=a.exe",
		"Content-Disposition: filename=a.exe",
		"Content-Disposition: ; filename=a.exe",
		"Content-Type: text/plain\nContent-Type: a/b; name=a.exe",
		"Content-Disposition: inline\nContent-Disposition: attachment; filename=a.exe",
		strings.Repeat("Content-Disposition: filename=a.txt\n", 5000) + "Content-Disposition: filename=a.exe",
	} {
		if table.Begin(Origin{}, nil).Message(incoming(t, field+"\n\n")) == nil {
			t.Errorf("no match for %.80s", field)
		}
		harmless := incoming(t, strings.ReplaceAll(field, "exe", "pdf")+"\n\n")
		if len(field) < 100 && table.Begin(Origin{}, nil).Message(harmless) != nil {
			t.Errorf("a PDF matches in place of %s", field)
		}
	}
}

// Outbound delivery maps each of these to rival.example.
func TestADomainMatchesInEverySpelling(t *testing.T) {
	table := NewTable([]Rule{rule("r", Reject, Conditions{Recipients: list("*@rival.example", "*@a_b.bücher.example")})})
	for _, to := range addresses(t, "a@ｒival.example", "a@rival。example", "a@riv\ufe0fal.example", "a@a_b.ｂücher.example", "a@a_b.xn--bcher-kva.example") {
		if table.Begin(Origin{}, nil).Recipient(Recipient{append(addresses(t), to), true}) == nil {
			t.Errorf("no match for %s", to)
		}
	}
}

func TestALocalRecipientDoesNotLiftAnOutgoingRule(t *testing.T) {
	everything := Conditions{Larger: 1}
	block := rule("block", Reject, everything)
	block.Direction = Outgoing
	for _, first := range []Rule{rule("junk", Junk, everything), rule("allow", Allow, everything)} {
		for external, want := range map[bool]string{true: "block", false: first.Name} {
			m := incoming(t, "A: b\n\n")
			m.External = external
			check := NewTable([]Rule{first, block}).Begin(Origin{Accounts: addresses(t, "ann@a.test")}, nil)
			if got := nameOf(check.Message(m)); got != want {
				t.Errorf("%s, external %v: rule %q decided", first.Name, external, got)
			}
		}
	}
}
