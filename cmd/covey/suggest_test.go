package main

import (
	"strings"
	"testing"
)

// Whoever knows other programs is told what it is called here.
func TestWhatWasMeant(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"user delete a@b.example": "did you mean covey user remove?", "user del a@b.example": "did you mean covey user remove?",
		"user create a@b.example": "covey user add?", "add user a@b.example": "covey user add?", "delete account a@b.example": "covey user remove?",
		"user passwd a@b.example": "covey passwd?", "password a@b.example": "covey passwd?", "users list": "covey user?", "start": "covey serve?",
		"cluster status": "covey status?", "queue flush": "covey queue retry?", "user disable a@b.example": "use covey user set ADDRESS --disable", "stop": "systemctl stop covey",
		"erase": "covey compact --erase", "vacuum": "use covey compact", "user find ann": "user list --search", "user search ann": "user list --search",
		"list users": "covey user list?", "frobnicate": "unexpected argument frobnicate\n",
		"user add a@b.example secret": "other users could see it on the command line", "user add a@b.example --password x": "on standard input",
		"status --data": "--data requires a value\n", "user set a@b.example --quota": "--quota requires a value\n",
		"cluster set --replicas x": `--replicas requires an integer, got "x"`,
		"status -v":                "unknown flag -v\n", "serve --port 1": `did you mean "--port-offset"?`,
	} {
		if r := covey(t, "", strings.Fields(line)...); r.code != 2 || !strings.Contains(r.err, want) {
			t.Errorf("%s: status %d, %q; want %q", line, r.code, r.err, want)
		}
	}
}

// Flags of the node may stand in front.
func TestFlagsInFront(t *testing.T) {
	t.Parallel()
	dir := serve(t)
	for _, line := range []string{"--data " + dir + " domain list", "--json --data=" + dir + " domain list", "--data " + dir + " --json domain list"} {
		ok(t, "", strings.Fields(line)...)
	}
	if r := covey(t, "", "--data", dir); r.code != 2 {
		t.Errorf("flags alone: %+v", r)
	}
}
