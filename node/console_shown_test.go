package node

import (
	"html"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// openForm loads a page. It returns a function that submits the form that posts to action as a browser
// would, after editing the given pairs of name and value.
func (u *consoleUser) openForm(page, action string) (save func(edits ...string)) {
	u.t.Helper()
	_, form, ok := strings.Cut(u.get(page).body, `<form class="form" method="post" action="`+action)
	if !ok {
		u.t.Fatalf("%s has no form for %s:\n%s", page, action, u.body)
	}
	form, _, _ = strings.Cut(form, "</form>")
	query, _, _ := strings.Cut(form, `"`)
	form = strings.ReplaceAll(form, `" checked`, `" value="on"`)
	form = regexp.MustCompile(`<option selected>([^<]*)`).ReplaceAllString(form, `<option value="$1" selected>`)
	var fields []string
	for _, control := range []string{
		`<input[^>]* name="(\w+)" value="([^"]*)"`,
		`<textarea name="(\w+)"[^>]*>([^<]*)`,
		`<select name="(\w+)".*?<option value="([^"]*)" selected`,
	} {
		for _, m := range regexp.MustCompile(control).FindAllStringSubmatch(form, -1) {
			fields = append(fields, m[1], html.UnescapeString(m[2]))
		}
	}
	return func(edits ...string) {
		u.t.Helper()
		u.post(action+html.UnescapeString(query), slices.Concat(fields, edits)...).expect(200, "saved.")
	}
}

// Each form is loaded once and saved several times, like that of several administrators.
func TestConsoleFormsSaveOnlyEditedFields(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	u.logIn("alice")

	call(t, n, ops.UserSet, admin.UserRequest{Address: bobAddr, Forward: &admin.Forwarding{To: &[]string{"bob@example.net"}}})
	save := u.openForm("/accounts/show?address="+bobAddr, "/accounts/edit")
	edits := [][]string{{"name", "Bob"}, {"quota", "2 GiB"}, {"forward", aliceAddr}, {"keep", ""}, {"quota", "3 GiB"}, {"forward", "home@example.net"}}
	for i, edit := range edits {
		save(edit...)
		bob := call(t, n, ops.UserShow, admin.Name{Name: bobAddr})
		kept := []bool{bob.Info["name"] == "Bob", bob.Quota >= 2<<30, (*bob.Forward.To)[0] != "bob@example.net", !*bob.Forward.KeepCopy}
		if lost := slices.Index(kept, false); lost >= 0 && lost <= i {
			t.Errorf("after saving %v, the account lacks %v", edit, edits[lost])
		}
	}

	const team = "team@example.org"
	call(t, n, ops.AliasAdd, admin.Alias{Address: team, Targets: []string{aliceAddr}})
	save = u.openForm("/aliases/show?address="+team, "/aliases/edit")
	save("list", "on")
	save("members_only", "on")
	save("targets", bobAddr)
	if a := call(t, n, ops.AliasShow, admin.Name{Name: team}); a.List == nil || a.MembersOnly == nil || a.Targets[0] != bobAddr {
		t.Errorf("the alias is %+v", a)
	}

	save = u.openForm("/sending", "/sending/limits")
	save("name", bobAddr, "hourly", "1")
	save("name", bobAddr, "daily", "2")
	save = u.openForm("/sending?name="+bobAddr, "/sending/limits")
	save("hourly", "")
	save("bounces", "3")
	save("name", aliceAddr)
	want := []admin.SendLimitOverride{
		{Name: aliceAddr, SendLimits: admin.SendLimits{Hourly: 1, Daily: 2, Bounces: -1}},
		{Name: bobAddr, SendLimits: admin.SendLimits{Hourly: -1, Daily: 2, Bounces: 3}},
	}
	if got := call(t, n, ops.SendingLimits, admin.Empty{}); !slices.Equal(got, want) {
		t.Errorf("the limits are %+v, want %+v", got, want)
	}

	setPausedBackup(t, n)
	save = u.openForm("/backups", "/backups/schedule")
	save("every", "900")
	save("keep_daily", "50", "keep_daily_unit", "days")
	save("keep_weekly", "400", "keep_weekly_unit", "days")
	if s := call(t, n, ops.BackupShow, admin.Empty{}).Setting; s.Every != 900 || !strings.HasSuffix(s.Keep, "daily=50d,weekly=400d") {
		t.Errorf("the schedule is %+v", s)
	}
}
