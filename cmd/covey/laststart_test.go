package main

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/alecthomas/kong"
	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/admin"
)

// quietly has serve listen on free ports of loopback, for itself.
func quietly(t *testing.T) {
	t.Helper()
	for _, s := range []string{"SMTP", "SUBMISSION", "SUBMISSIONS", "LMTP", "IMAP", "IMAPS", "POP3", "POP3S", "METRICS"} {
		setenv(t, "COVEY_LISTEN_"+s, "")
	}
	setenv(t, "COVEY_LISTEN_PEER", "127.0.0.1:0")
	setenv(t, "COVEY_LISTEN_GOSSIP", "127.0.0.1:0")
	setenv(t, "COVEY_CLUSTER_SHARDS", "2")
	setenv(t, "COVEY_NODE_HOSTNAME", "mail.example.org")
	setenv(t, "COVEY_LIMITS_DISK_RESERVE", "1048576")
}

// A folder that was mistyped becomes a new node: nobody must be left to find that out by
// missing mail.
func TestServeTellsOfANewNode(t *testing.T) {
	t.Parallel()
	quietly(t)
	top := t.TempDir()
	for _, name := range []string{"covey", "cvoey"} {
		out, errs, end := inBackground(t, "serve", "--data", filepath.Join(top, name))
		out.await(t, "ready\n")
		errs.await(t, "NEW NODE: created in "+filepath.Join(top, name))
		if name != "covey" {
			errs.await(t, "If you meant the existing node in "+filepath.Join(top, "covey")+", stop this one")
		}
		if code := end(); code != 0 {
			t.Fatalf("status %d\n%s", code, errs)
		}
	}
	out, errs, end := inBackground(t, "serve", "--data", filepath.Join(top, "covey"))
	out.await(t, "ready\n")
	if end(); strings.Contains(errs.String(), "NEW NODE") {
		t.Errorf("at the second start:\n%s", errs)
	}

	// The node that was meant has the ports, and keeps the new one from serving.
	setenv(t, "COVEY_LISTEN_METRICS", "192.0.2.1:1")
	dir := filepath.Join(top, "coveey")
	for range 2 {
		if r := covey(t, "", "serve", "--data", dir); r.code != 1 || !strings.Contains(r.err, "NEW NODE: created in "+dir) {
			t.Errorf("a start that fails: %+v", r)
		}
	}
}

func TestFailedJoinIsNotAnnounced(t *testing.T) {
	t.Parallel()
	quietly(t)
	if r := covey(t, "", "serve", "--data", t.TempDir(), "--join", "127.0.0.1:1"); r.code != 1 || strings.Contains(r.err, "has joined") || strings.Contains(r.err, "new member") {
		t.Errorf("a join without the secret: %+v", r)
	}
}

func TestSiblingNodesSkipsDemos(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	for _, name := range []string{demoDirPrefix + "1", "mail"} {
		if err := os.CopyFS(filepath.Join(top, name), fstest.MapFS{"node.toml": {}}); err != nil {
			t.Fatal(err)
		}
	}
	if d := cmp.Diff([]string{filepath.Join(top, "mail")}, siblingNodes(filepath.Join(top, "new"))); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// A node that began without --join does not join later, and says so.
func TestServeTellsOfANodeThatStaysAlone(t *testing.T) {
	t.Parallel()
	quietly(t)
	dir := t.TempDir()
	for i, args := range [][]string{{}, {"--join", "127.0.0.1:1"}, {}} {
		out, errs, end := inBackground(t, append([]string{"serve", "--data", dir}, args...)...)
		out.await(t, "ready\n")
		if i == 1 {
			errs.await(t, "NOT JOINED: the node in "+dir)
		}
		if end(); i != 1 && strings.Contains(errs.String(), "NOT JOINED") {
			t.Errorf("start %d:\n%s", i, errs)
		}
	}
}

// A shell leaves ~ as it is behind an equals sign.
func TestHomeOfNobody(t *testing.T) {
	t.Chdir(t.TempDir())
	if r := covey(t, "", "serve", "--data=~/mail"); r.code != 1 || !strings.Contains(r.err, "write --data ~/") || exists("~") {
		t.Errorf("got %+v", r)
	}
}

// Who finds a node stopped is told of the flags that it had.
func TestHintHasTheFlags(t *testing.T) {
	t.Parallel()
	quietly(t)
	dir := filepath.Join(t.TempDir(), "a b")
	out, _, end := inBackground(t, "serve", "--data", dir, "--port-offset", "12000", "--replicas", "1")
	out.await(t, "ready\n")
	end()
	want := " COVEY_CLUSTER_SHARDS=2 covey serve --data '" + dir + "' --port-offset 12000 --replicas 1\n"
	if got := fails(t, "", "status", "--data", dir); !strings.HasSuffix(got, want) || !strings.Contains(got, " COVEY_LISTEN_SMTP='' ") {
		t.Errorf("got %q, want %q", got, want)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	if got := fails(t, "", "status", "--data", link); !strings.HasSuffix(got, want) {
		t.Errorf("by another path: %q", got)
	}
	// A copy of the folder is not started in its place.
	other := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(other, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if got := fails(t, "", "status", "--data", other); !strings.Contains(got, "covey serve --data "+other+" (") || !strings.Contains(got, "a copy of "+dir) {
		t.Errorf("of a copy: %q", got)
	}
}

// Every flag of serve is in the command that starts the node again.
func TestAgain(t *testing.T) {
	t.Parallel()
	given := serveCmd{
		Config: "/etc/c.toml", Data: "/data", Hostname: "mx.example.org", PortOffset: 7, Join: []string{"a:1", "[::1]:2"}, SecretFile: "/a 'secret'", Init: true, Replicas: 3,
	}
	for i := range reflect.TypeOf(given).NumField() {
		if reflect.ValueOf(given).Field(i).IsZero() {
			t.Errorf("%s is not tried", reflect.TypeOf(given).Field(i).Name)
		}
	}
	from := configSource{file: given.Config, data: given.Data, getenv: environment(nil)}
	line := given.commandLine(from, given.Data)
	var words []string
	for i, part := range strings.Split(strings.ReplaceAll(line, `'\''`, "\x00"), "'") { // as a shell does
		if part = strings.ReplaceAll(part, "\x00", "'"); i%2 == 1 {
			words = append(words, part)
		} else {
			words = append(words, strings.Fields(part)...)
		}
	}
	var cli commands
	parser, err := kong.New(&cli, kong.Exit(func(int) {}))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parser.Parse(words[1:]); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	if d := cmp.Diff(given, cli.Serve); d != "" {
		t.Errorf("%s (-want +got):\n%s", line, d)
	}
}

// What root did in a folder of the service's user must not keep that from starting.
func TestServeByRoot(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	quietly(t)
	dir := t.TempDir()
	const nobody = 65534
	if err := os.Chown(dir, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	out, _, end := inBackground(t, "serve", "--data", dir)
	out.await(t, "ready\n")
	if err := withOwnerHint(os.ErrPermission, dir); !strings.Contains(err.Error(), "chown -R") {
		t.Errorf("while it runs: %v", err)
	}
	end()
	if err := withOwnerHint(os.ErrPermission, dir); err != os.ErrPermission {
		t.Errorf("at the end: %v", err)
	}
}

// A service is started as one: by hand its files would come to belong to root.
func TestHintOfAService(t *testing.T) {
	t.Parallel()
	dir, unit := t.TempDir(), configFile(t, "[Unit]")
	usual := installPaths{data: dir, units: []string{"/no/such/unit", unit}}
	if got := (configSource{standard: usual, getenv: environment(nil)}).startHint(dir); got != "systemctl start covey" {
		t.Errorf("the service: %s", got)
	}
	if got := (configSource{data: "/other", standard: usual, getenv: environment(nil)}).startHint("/other"); got != "covey serve --data /other (no node exists there yet, so this creates one)" {
		t.Errorf("another node: %s", got)
	}
}

func TestHostnameFlagOverridesEnvironmentAndFile(t *testing.T) {
	t.Parallel()
	quietly(t)
	dir, file := t.TempDir(), configFile(t, "[node]\nhostname = \"file.example.org\"\n")
	out, _, _ := inBackground(t, "serve", "--config", file, "--data", dir, "--hostname", "flag.example.org")
	out.await(t, "ready\n")
	if got := decoded[admin.Status](t, "", "status", "--data", dir).Hostname; got != "flag.example.org" {
		t.Errorf("host name %q, want flag.example.org", got)
	}
	if got := fails(t, "", "serve", "--data", t.TempDir(), "--hostname", "not a name"); !strings.Contains(got, "hostname") {
		t.Errorf("an invalid name: %q", got)
	}
}

func TestFirstStartPrintsNextSteps(t *testing.T) {
	t.Parallel()
	quietly(t)
	setenv(t, "COVEY_LISTEN_SMTP", "127.0.0.1:0")
	dir := t.TempDir()
	for _, first := range []bool{true, false} {
		out, errs, end := inBackground(t, "serve", "--data", dir)
		out.await(t, "ready\n")
		end()
		if got := strings.Contains(errs.String(), "covey domain add example.org --data "+dir+"\n"); got != first {
			t.Errorf("first start: %v, but next steps printed: %v\n%s", first, got, errs)
		}
		if strings.Contains(errs.String(), "shard=") {
			t.Errorf("the start logs routine Raft events:\n%s", errs)
		}
		if !strings.HasPrefix(out.String(), "listening ") {
			t.Errorf("no listeners in %q", out)
		}
	}
}
