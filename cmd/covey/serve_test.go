package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// inBackground runs a command line; end ends its context and returns its status.
func inBackground(t *testing.T, args ...string) (out, errs *lines, end func() int) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	out, errs = newLines(), newLines()
	var wg sync.WaitGroup
	code := -1
	wg.Go(func() { code = run(ctx, args, stdio{strings.NewReader(""), out, errs, environOf(t)}) })
	end = func() int {
		cancel()
		wg.Wait()
		return code
	}
	t.Cleanup(func() { end() })
	return out, errs, end
}

func TestServeSaysWhereAndWhen(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, s := range []string{"SMTP", "SUBMISSION", "SUBMISSIONS", "LMTP", "IMAP", "IMAPS", "POP3", "POP3S", "METRICS"} {
		setenv(t, "COVEY_LISTEN_"+s, "127.0.0.1:0")
	}
	setenv(t, "COVEY_LISTEN_LMTP", "127.0.0.1:0,unix:"+dir+"/lmtp.sock")
	setenv(t, "COVEY_LISTEN_PEER", "")
	setenv(t, "COVEY_LISTEN_GOSSIP", "")
	setenv(t, "COVEY_CLUSTER_SHARDS", "2")
	setenv(t, "COVEY_NODE_HOSTNAME", "mail.example.org")
	setenv(t, "COVEY_LIMITS_DISK_RESERVE", "1048576")
	systemd := notifications(t)

	out, _, end := inBackground(t, "serve", "--data", dir)
	out.await(t, "ready\n")
	want := "listening smtp PORT\nlistening submission PORT\nlistening submissions PORT\nlistening lmtp PORT\n" +
		"listening lmtp unix:" + dir + "/lmtp.sock\nlistening imap PORT\nlistening imaps PORT\nlistening pop3 PORT\n" +
		"listening pop3s PORT\nlistening metrics PORT\nready\n"
	if d := cmp.Diff(want, regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllString(out.String(), "PORT")); d != "" {
		t.Errorf("standard output (-want +got):\n%s", d)
	}
	if code := end(); code != 0 {
		t.Errorf("status %d after a signal, want 0", code)
	}
	systemd.await(t, "STATUS=\n")
	systemd.await(t, "READY=1\nSTOPPING=1\n")
}

// A node that waits for others may be told to stop, as any may.
func TestServeStopsBeforeItServes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, s := range []string{"PEER", "GOSSIP"} {
		setenv(t, "COVEY_LISTEN_"+s, "127.0.0.1:0")
	}
	setenv(t, "COVEY_LIMITS_DISK_RESERVE", "1048576")
	secret := filepath.Join(dir, "secret")
	ok(t, "", "secret", "new", secret)
	_, errs, end := inBackground(t, "serve", "--data", filepath.Join(dir, "data"), "--secret-file", secret, "--join", "127.0.0.1:1")
	errs.await(t, "waiting for other nodes")
	if code := end(); code != 0 || !strings.Contains(errs.String(), "stopped during startup") {
		t.Errorf("status %d after a signal, want 0:\n%s", code, errs)
	}
}

func TestServeSaysWhyNot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	setenv(t, "COVEY_LISTEN_SMTP", "no port")
	r := covey(t, "", "serve", "--data", dir)
	if r.code != 1 || !strings.Contains(r.err, "[listen] smtp") || strings.Contains(r.out, "ready") {
		t.Errorf("got %+v", r)
	}
}

// Only the variable for tests allows segments below the configurable minimum.
func TestServeWithTestSegments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, s := range []string{"SMTP", "SUBMISSION", "SUBMISSIONS", "LMTP", "IMAP", "IMAPS", "POP3", "POP3S", "METRICS", "PEER", "GOSSIP"} {
		setenv(t, "COVEY_LISTEN_"+s, "")
	}
	setenv(t, "COVEY_LISTEN_SMTP", "127.0.0.1:0")
	setenv(t, "COVEY_CLUSTER_SHARDS", "1")
	setenv(t, "COVEY_LIMITS_DISK_RESERVE", "1048576")
	setenv(t, testSegmentVariable, "small")
	if r := covey(t, "", "serve", "--data", dir); r.code != 1 || !strings.Contains(r.err, testSegmentVariable) {
		t.Errorf("got %+v", r)
	}
	setenv(t, testSegmentVariable, "16384")
	out, errs, end := inBackground(t, "serve", "--data", dir)
	out.await(t, "ready\n")
	end()
	if info, err := os.Stat(filepath.Join(dir, "log", "0000000000000001.log")); err != nil || info.Size() > 32<<10 {
		t.Errorf("first segment: %v, %v", info, err)
	}
	if log := errs.String(); !strings.Contains(log, "only for tests") || strings.Contains(log, "unknown environment variable") {
		t.Errorf("log:\n%s", log)
	}
}

// A folder that is in use may not be the one that was meant: it is said who named it.
func TestServeSaysWhoNamedTheFolder(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serve(t))
	file := configFile(t, "[node]\ndata = \"/elsewhere\"\n")
	r := covey(t, "", "serve", "--config", file)
	if r.code != 1 || !strings.Contains(r.err, "in use") || !strings.Contains(r.err, "COVEY_NODE_DATA") || !strings.Contains(r.err, file) {
		t.Errorf("got %+v", r)
	}
}

// What the command line says of the cluster reaches the node, which refuses it
// before it touches anything.
func TestServeFlags(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ args, says string }{
		{"--init", "[cluster] init requires join to list all nodes"},
		{"--replicas 2", "[cluster] replicas is 2: expected 1, 3 or 5"},
		{"--join a:1 --join b:2,c", `[cluster] join: "c": expected host:port`},
		{"--init --join a:1,a:1", `[cluster] join: "a:1" is listed twice`},
	} {
		dir := filepath.Join(t.TempDir(), "data")
		r := covey(t, "", append([]string{"serve", "--data", dir}, strings.Fields(tt.args)...)...)
		if r.code != 1 || !strings.Contains(r.err, tt.says) {
			t.Errorf("%s: got %+v, want an error that says %q", tt.args, r, tt.says)
		}
		if _, err := os.Stat(dir); !os.IsNotExist(err) {
			t.Errorf("%s: %v, want no folder", tt.args, err)
		}
	}
}

func TestDemo(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	out, errs, end := inBackground(t, "demo")
	out.await(t, "Ctrl-C to stop and delete the data.\n")
	var dir string
	for word := range strings.FieldsSeq(out.String()) {
		if strings.Contains(word, "covey-demo-") {
			dir = word
		}
	}
	if !strings.HasPrefix(dir, os.TempDir()) || strings.Contains(out.String(), "no value") {
		t.Errorf("folder %q in\n%s", dir, out)
	}
	for line := range strings.Lines(strings.ReplaceAll(out.String(), "\\\n", "")) { // such mail would be marked as forged
		if strings.Contains(line, "from bob@") && !strings.Contains(line, " -u ") && !strings.Contains(line, "--auth") {
			t.Errorf("an example sends as a local user without logging in: %s", line)
		}
	}
	list := ok(t, "", "user", "list", "--data", dir)
	if !strings.Contains(list, "alice@example.org") || !strings.Contains(list, "bob@example.org") {
		t.Errorf("accounts of the demo:\n%s", list)
	}
	if code := end(); code != 0 || errs.String() != "" {
		t.Errorf("status %d\n%s", code, errs)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the demo's folder: %v, want it gone", err)
	}
}

// Mail for others than the demo's accounts stays on this machine, and is shown.
func TestDemoShowsWhatLeaves(t *testing.T) {
	servertest.TakesLong(t)
	t.Setenv("TMPDIR", t.TempDir())
	out, errs, end := inBackground(t, "demo")
	out.await(t, "Ctrl-C to stop")
	at := regexp.MustCompile(`smtp://(127\S+) -u`).FindStringSubmatch(out.String())
	if at == nil {
		t.Fatalf("it is not said how to write to others:\n%s", out)
	}
	c, err := smtp.Dial(at[1])
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Auth(sasl.NewPlainClient("", "bob@"+demoDomain, demoPassword)); err != nil {
		t.Fatal(err)
	}
	to := []string{"ann@one.example", "nobody@two.example", "carl@one.example"}
	if err := c.SendMail("bob@"+demoDomain, to, strings.NewReader("From: bob@"+demoDomain+"\r\nSubject: Far \x1b[2Jaway\r\n\r\nx\r\n")); err != nil {
		t.Fatal(err)
	}
	out.await(t, "Outbound message from <bob@example.org> to <ann@one.example>, <carl@one.example>: Far ")
	if strings.Contains(out.String(), "\x1b") || strings.Contains(out.String(), "two.example") {
		t.Errorf("shown:\n%s", out)
	}
	if code := end(); code != 0 || errs.String() != "" {
		t.Errorf("status %d\n%s", code, errs)
	}
}

func TestDemoKeeps(t *testing.T) {
	servertest.TakesLong(t)
	dir := filepath.Join(t.TempDir(), "kept")
	for range 2 {
		out, errs, end := inBackground(t, "demo", "--keep", dir)
		out.await(t, "Ctrl-C to stop.\n")
		if code := end(); code != 0 {
			t.Errorf("status %d\n%s", code, errs)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "node.toml")); err != nil {
		t.Error(err)
	}
}

func TestOpenFilesRaisesTheLimit(t *testing.T) {
	var before, after syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	lower := syscall.Rlimit{Cur: min(before.Cur, 512), Max: before.Max}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &lower); err != nil {
		t.Fatal(err)
	}
	n := openFiles()
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &after); err != nil {
		t.Fatal(err)
	}
	if after.Cur != before.Max || uint64(n) != min(after.Cur, 1<<31-1) {
		t.Errorf("limit %d, openFiles says %d; want %d", after.Cur, n, before.Max)
	}
}

// The unit must fit the program and the sample configuration.
func TestSystemdUnit(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("../../deploy/systemd/covey.service")
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]string{}
	for line := range strings.Lines(string(b)) {
		if key, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(key, "#") {
			set[key] = value
		}
	}
	cfg, err := configSource{file: sample, getenv: environment(nil)}.load()
	if err != nil {
		t.Fatal(err)
	}
	if got := "/var/lib/" + set["StateDirectory"]; got != cfg.Node.Data || set["StateDirectoryMode"] != "0700" {
		t.Errorf("state in %s, mode %s; the sample configuration says %s", got, set["StateDirectoryMode"], cfg.Node.Data)
	}
	for key, want := range map[string]string{"Type": "notify", "AmbientCapabilities": "CAP_NET_BIND_SERVICE", "NoNewPrivileges": "yes"} {
		if set[key] != want {
			t.Errorf("%s=%s, want %s", key, set[key], want)
		}
	}
	parser, err := kong.New(&commands{}, kong.Exit(func(int) {}))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parser.Parse(strings.Fields(set["ExecStart"])[1:]); err != nil {
		t.Errorf("ExecStart: %v", err)
	}
}
