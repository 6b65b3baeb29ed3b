package replies

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/outbound/client"
)

func TestKnownTableIsRight(t *testing.T) {
	table, err := Parse(Known())
	if err != nil || len(table) < 20 {
		t.Errorf("%d rules, %v", len(table), err)
	}
}

func TestMeaning(t *testing.T) {
	own := ""
	b := NewBook(func() string { return own })
	reply := func(host, enhanced, text string) client.Reply {
		return client.Reply{Host: host, Code: 550, Enhanced: enhanced, Lines: []string{text}, Stage: client.AtMail}
	}
	for _, tt := range []struct {
		own   string
		reply client.Reply
		want  Meaning
	}{
		{"", reply("mx.example.net", "5.1.1", "No such user"), AsItSays},
		{"", reply("aspmx.l.Google.com", "4.7.28", "Unusual rate"), SlowDown},
		{"", reply("gmail-smtp-in.l.google.com", "5.7.26", "Your email has been blocked because the sender is unauthenticated."), Blocked},
		{"", reply("example-net.mail.protection.outlook.com", "5.7.620", "Access denied, banned sending IP [192.0.2.1]"), Blocked},
		{"", reply("example-net.o-v1.mx.microsoft", "4.7.500", "Server busy"), SlowDown},
		{"", reply("notgoogle.com", "4.7.28", "Unusual rate"), AsItSays},
		{"", reply("mx.example.net", "5.7.1", "You are GREYLISTED"), Later},
		{"", reply("mx.example.net", "5.5.2", "<mail1>: Helo command rejected: need fully-qualified hostname"), Later},
		{"", reply("mx.example.net", "5.7.1", "No PTR record"), OtherFamily},
		{"", reply("mx.example.net", "5.71.1", "No PTR record"), AsItSays},
		{"", client.Reply{Code: 421, Stage: client.AtData}, SlowDown},
		{"", client.Reply{Code: 421}, AsItSays},
		{"example.net * later  too Many\n", reply("mx.example.net", "5.1.1", "Too many of them"), Later},
		{"example.net * as-it-says", reply("mx.example.net", "5.7.1", "greylisted"), AsItSays},
		{"one two", reply("mx.example.net", "5.7.1", "greylisted"), Later},
	} {
		own = tt.own
		if got := b.Meaning(tt.reply); got != tt.want {
			t.Errorf("%q, %+v means %s, want %s", tt.own, tt.reply, names[got], names[tt.want])
		}
	}
}

func TestParseSaysWhatIsWrong(t *testing.T) {
	text := "\ufeff# a table\r\n\r\n*\t5.7.\tBlocked\r\nexample.net\n* 550 later\n* * never\n.Example.net * later a  b"
	table, err := Parse(text)
	if want := (Table{{code: "5.7.", meaning: Blocked}, {host: "example.net", text: "a b", meaning: Later}}); len(table) != 2 || table[0] != want[0] || table[1] != want[1] {
		t.Errorf("%+v", table)
	}
	for _, want := range []string{"line 4: want a host", "line 5: the code must be", "line 6: the meaning must be one of as-it-says, later"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
	if table, err := Parse(strings.Repeat("* * later\n", maxRules+1)); err == nil || len(table) != maxRules {
		t.Errorf("%d rules, %v", len(table), err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(builtin)
	f.Add("* 5.7. blocked a b\n# x\n* *")
	f.Fuzz(func(t *testing.T, text string) {
		table, _ := Parse(text)
		table.Meaning(client.Reply{Host: "mx.example.net", Enhanced: "5.7.1", Lines: []string{text}})
	})
}
