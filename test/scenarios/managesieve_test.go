package scenarios

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/test/process"
)

// sieveConnect runs Debian's sieve-connect as alice, with STARTTLS.
func sieveConnect(t *testing.T, n *process.Node, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	host, port := hostPort(t, n.Addr("managesieve"))
	cmd := exec.CommandContext(ctx, "sieve-connect", append([]string{
		"--server", host, "--port", port, "--nosrv", "--notlsverify", "--user", "alice@example.org", "--passwordfd", "0",
	}, args...)...)
	cmd.Stdin = strings.NewReader("alice\n")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// sieveCluster starts three nodes that serve ManageSieve.
func sieveCluster(t *testing.T) []*process.Node {
	dir, err := os.MkdirTemp("", "covey") // short enough for Unix sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	secret, first := filepath.Join(dir, "secret"), servertest.Address(t)
	command(t, "", covey, "secret", "new", secret)
	var nodes []*process.Node
	for i, setting := range []string{"COVEY_LISTEN_PEER=" + first, "COVEY_CLUSTER_JOIN=" + first, "COVEY_CLUSTER_JOIN=" + first} {
		nodes = append(nodes, process.Start(t, covey, filepath.Join(dir, fmt.Sprint(i)),
			setting, "COVEY_CLUSTER_SHARDS=1", "COVEY_CLUSTER_SECRET_FILE="+secret, "COVEY_LISTEN_MANAGESIEVE=127.0.0.1:0"))
		if i == 0 {
			if err := nodes[0].AddUsers(t.Context(), "example.org", "alice", "bob"); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitSettled(t, 3, nodes...)
	return nodes
}

func TestSieveConnect(t *testing.T) {
	nodes, dir := sieveCluster(t), t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for i, n := range nodes {
		// A change of leader ends sessions, so each step is repeated until its result is visible.
		expect := func(want string, args ...string) {
			t.Helper()
			waitFor(t, fmt.Sprintf("%q from node %d", want, i), func() string {
				if out, err := sieveConnect(t, n, args...); !strings.Contains(out, want) {
					return fmt.Sprintln(args, err, out)
				}
				return ""
			})
		}
		folder := fmt.Sprint("Node", i)
		script := fmt.Sprintf("require [\"fileinto\", \"mailbox\"];\n# rule:[Größe]\nif header :contains \"subject\" \"sieve\" {\n\tfileinto :create %q;\n}\n", folder)
		expect(`"draft" ACTIVE`, "--exec", file("commands", "upload "+file("script", script)+" draft\nactivate draft\nlist\n"))
		waitFor(t, "the new name", func() string { return renameScript(n, "draft", "main") })
		expect("line 2", "--upload", "--localsieve", file("bad", "keep;\nbogus;\n"), "--remotesieve", "main")
		expect(script, "--download", "--remotesieve", "main", "--localsieve", "-")

		waitFor(t, "delivery", func() string {
			if out, err := exec.CommandContext(t.Context(), "sh", "-c", write(nodes[(i+1)%len(nodes)], "sieve "+folder)).CombinedOutput(); err != nil {
				return fmt.Sprintln(err, string(out))
			}
			return ""
		})
		waitFor(t, "the message in "+folder, func() string {
			out, err := exec.CommandContext(t.Context(), "curl", "-sS", "-u", "alice@example.org:alice", "imap://"+n.Addr("imap")+"/"+folder+";UID=1").CombinedOutput()
			if !strings.Contains(string(out), "Subject: sieve "+folder) {
				return fmt.Sprintln(err, string(out))
			}
			return ""
		})
		waitFor(t, "an empty list", func() string {
			deleted, _ := sieveConnect(t, n, "--exec", file("commands", "deactivate\ndelete main\n"))
			if out, err := sieveConnect(t, n, "--list"); err != nil || strings.Contains(out, `"main"`) {
				return fmt.Sprintln(deleted, err, out)
			}
			return ""
		})
	}
}

// renameScript renames alice's active script, for which sieve-connect has no command. It returns ""
// once that is her only script.
func renameScript(n *process.Node, from, to string) string {
	c, err := mailclient.DialSieve(n.Addr("managesieve"))
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	login, _ := c.Sieve(mailclient.SievePlain("", "alice@example.org", "alice"))
	renamed, _ := c.Sieve(fmt.Sprintf("RENAMESCRIPT %q %q", from, to))
	if list, err := c.Sieve("LISTSCRIPTS"); !strings.HasPrefix(list, fmt.Sprintf("%q ACTIVE\r\nOK", to)) {
		return fmt.Sprintln(login, renamed, list, err)
	}
	return ""
}
