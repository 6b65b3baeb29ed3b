package lda

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestLinesOfOthers: command lines that stand in configurations.
func TestLinesOfOthers(t *testing.T) {
	bob := message{"ann@x.example", []string{"bob@example.org"}, "Subject: x\r\n\r\nhello\r\n"}
	bounce := message{"", bob.to, bob.data}
	for _, tt := range []struct {
		name, args string // values in brackets are empty
		env        map[string]string
		want       message
	}{
		{"Postfix's pipe", "-f ann@x.example -d bob@example.org", nil, bob},
		{"Postfix's pipe no sender", "-f MAILER-DAEMON bob@example.org", nil, bounce},
		{"Postfix's pipe quotes", `-f "ann@x.example" -d "bob@example.org"`, nil, bob},
		{"Postfix's pipe quotes no sender", `-f "" '<bob@example.org>'`, nil, bounce},
		{"a file from Windows", "", map[string]string{"SENDER": "ann@x.example\r", "RECIPIENT": " bob@example.org\r\n"}, bob},
		{"no sender", "-f [] bob@example.org", nil, bounce},
		{"no sender in brackets", "-f <> <bob@example.org>", nil, bounce},
		{"no sender and a shell", "-f -d bob@example.org", nil, bounce},
		{"dovecot-lda", "-c /etc/dovecot/dovecot.conf -e -k -o mail_debug=yes -f ann@x.example -a bob+a@example.org -r bob@example.org -m [] -d bob@example.org", nil, bob},
		{"dovecot-lda in one", "-ek -fann@x.example -dbob@example.org -mJunk", nil, bob},
		{"sendmail and mail.local", "-7 -b -r ann@x.example -d bob@example.org", nil, bob},
		{"mail.local", "-B -s -D pw -h Mailbox -f ann@x.example -d -- bob@example.org", nil, bob},
		{"sendmail and procmail", "-t -Y -a [] -f ann@x.example -d bob@example.org", nil, bob},
		{"Postfix's local", "", map[string]string{"SENDER": "ann@x.example", "RECIPIENT": "bob@example.org", "DOMAIN": "example.org"}, bob},
		{"Postfix's local arguments first", "-f [] -d bob", map[string]string{"SENDER": "ann@x.example", "RECIPIENT": "ann@example.org", "DOMAIN": "example.org"}, bounce},
		{"long flags", "--from=ann@x.example --to bob --domain example.org --via=node", nil, bob},
		{"a sender from this host", "-f root --domain example.org bob", nil, message{"root@example.org", bob.to, bob.data}},
		{"a sender that is none", "-f (root) bob@example.org", nil, bounce},
		{"addresses without their quotes", "", map[string]string{"SENDER": "ann..x(y)@x.example", "RECIPIENT": "b ob..@example.org"}, message{"ann..x(y)@x.example", []string{"b ob..@example.org"}, bob.data}},
		{"beyond ASCII", "-f änn@x.example bob@example.org", nil, message{"änn@x.example", bob.to, bob.data}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := newNode(t)
			env := map[string]string{"COVEY_LISTEN_LMTP": n.addr}
			for k, v := range tt.env {
				env[k] = v
			}
			args := strings.Fields(tt.args)
			for i := range args {
				if args[i] == "[]" {
					args[i] = ""
				}
			}
			if r := runWith(t, Invocation{In: strings.NewReader(mail), Args: args}, env); r.code != 0 || r.err != "" {
				t.Errorf("got %+v", r)
			}
			if diff := cmp.Diff([]message{tt.want}, n.messages(), cmp.AllowUnexported(message{})); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

func TestBadArguments(t *testing.T) {
	for args, want := range map[string]string{
		"-x":            "unknown flag -x",
		"--x=y":         "unknown flag --x",
		"--":            "specify either recipients or -l",
		"--via":         "--via requires a value",
		"--via away":    "want node or owner",
		"--soft=yes":    "--soft does not take a value",
		"bob@x.test -f": "-f requires a value",
	} {
		r := run(t, "unix:/nowhere", strings.NewReader(mail), strings.Fields(args)...)
		if r.code != 64 || !strings.Contains(r.err, want) || !strings.HasPrefix(r.err, "4.3.5 ") {
			t.Errorf("%s: got %+v, want %q", args, r, want)
		}
	}
}

// TestHelp: whoever asks for help sees each flag and the exit codes.
func TestHelp(t *testing.T) {
	r := run(t, "unix:/nowhere", nil, "--help")
	for _, f := range Flags() {
		if f.Help != "" && !strings.Contains(r.out, "--"+f.Long) {
			t.Errorf("no --%s", f.Long)
		}
	}
	if r.code != 0 || !strings.Contains(r.out, "75 temporary failure") {
		t.Errorf("got %+v", r)
	}
}
