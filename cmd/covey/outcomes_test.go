package main

import (
	"strings"
	"testing"
)

func TestCommandsReportTheirOutcome(t *testing.T) {
	const archive, ann = "archive@example.org", "ann@example.org"
	f := newApplyFixture(t)
	f.run("domain", "add", "example.org")
	f.run("user", "add", archive, "--no-password")
	f.run("user", "add", ann, "--no-password")

	const gateway = "[[route]]\nkind = 'gateway'\nmatch = '192.0.2.1'\n"
	const sender = "[[route]]\nkind = 'sender'\nmatch = 'example.org'\nvia = '127.0.0.1:1'\n"
	f.apply(gateway + "spam_header = true\n" + sender + "match_envelope = true\nuser = 'u'\npassword_file = 'admin.password'")
	wantText(t, f.converge(gateway+"spam_header = false\n"+sender+"match_envelope = false\nuser = ''"),
		"spam_header true -> false", "user cleared, match_envelope true -> false")

	for _, clusterHold := range []string{"hold", "release"} {
		f.run("queue", clusterHold, "--cluster")
		f.run("sending", "hold", ann)
		out := f.run("sending", "release", ann)
		if strings.Contains(out, "nothing is sent yet") != (clusterHold == "hold") {
			t.Errorf("after queue %s --cluster:\n%s", clusterHold, out)
		}
	}

	const routes = `route = [
		{kind = "journal", match = "example.org", to = "archive@example.org"},
		{kind = "device", match = "192.0.2.40", account = "archive@example.org"},
	]`
	f.converge(routes)
	out := f.run("user", "leave", archive, "--copy-to", ann, "--remove")
	if strings.Count(out, "journal") != 1 || strings.Count(out, "device") != 1 {
		t.Errorf("want one warning for each route:\n%s", out)
	}

	mbox := f.write("inbox", "From a@example.org Thu Jan  1 00:00:01 2015\nSubject: 1\n\ntext\n")
	for address, advice := range map[string]string{archive: "covey undelete", "nobody@example.org": "create the account first"} {
		r := covey(t, "", "import", "mbox", address, mbox, "--data", f.data)
		wantText(t, r.out+r.err, advice)
	}

	f.run("user", "add", archive, "--no-password")
	wantText(t, f.apply(routes), "journal example.org keeps its account", "device 192.0.2.40/32 keeps its account")
}
