package scenarios

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node/admin"
)

// benchmarkRecipe returns the code blocks of the guide's recipe for an existing cluster.
func benchmarkRecipe(t *testing.T) (config, accounts, load string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/benchmarking.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## An existing cluster\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(blocks) != 3 {
		t.Fatalf("the recipe has %d code blocks, want 3", len(blocks))
	}
	return blocks[0][1], blocks[1][1], blocks[2][1]
}

// Each node has its own network namespace, so it listens on the default ports and sees the load
// generator as a remote host. The DNS server knows no names.
func TestBenchmarkRecipe(t *testing.T) {
	if !alone(t) {
		return
	}
	config, accounts, load := benchmarkRecipe(t)
	dir := t.TempDir()
	hosts := "127.0.0.1 localhost\n192.0.2.1 mx1\n192.0.2.2 mx2\n192.0.2.3 mx3\n192.0.2.10 loadgen\n"
	err := errors.Join(
		os.WriteFile(dir+"/covey.toml", []byte(config), 0o600), os.WriteFile(dir+"/hosts", []byte(hosts), 0o644),
		unix.Mount(dir+"/hosts", "/etc/hosts", "", unix.MS_BIND, ""), unix.Mount("proc", "/proc", "proc", 0, ""), unix.Mount("tmpfs", "/run", "tmpfs", 0, ""),
	)
	if err != nil {
		t.Fatal(err)
	}
	shell := func(script string) string { return command(t, "", "sh", "-ec", script) }
	shell("ip link set lo up; ip link add lan up type bridge; ip link set lan address 02:00:00:00:00:10; ip address add 192.0.2.10/24 dev lan")
	resolver := dnsstub.StartAt(t, "192.0.2.10:53", time.Hour)
	t.Setenv("PATH", filepath.Dir(covey)+":"+os.Getenv("PATH"))
	for i := range 3 {
		name := fmt.Sprint("mx", i+1)
		shell(fmt.Sprintf(`ip netns add %[1]s; ip link add %[1]s type veth peer name eth0 netns %[1]s; ip link set %[1]s master lan up
			ip -n %[1]s address add %[2]s/24 dev eth0; ip -n %[1]s link set eth0 up; ip -n %[1]s link set lo up`, name, siteHost(i)))
		cmd := exec.Command("ip", "netns", "exec", name, "covey", "serve", "--config", dir+"/covey.toml", "--data", filepath.Join(dir, name))
		cmd.Env = append(os.Environ(), "COVEY_NODE_HOSTNAME="+name+".example.org", "COVEY_NODE_ADVERTISE="+siteHost(i),
			"COVEY_OUTBOUND_RESOLVER="+resolver.Addr(), "COVEY_LISTEN_LMTP=", "COVEY_CLUSTER_SHARDS=3")
		if i > 0 {
			cmd.Env = append(cmd.Env, "COVEY_CLUSTER_JOIN=mx1:7947", "COVEY_CLUSTER_SECRET_FILE="+dir+"/mx1/cluster.secret")
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
		shell("curl -fsS --noproxy '*' --retry 50 --retry-delay 1 --retry-all-errors http://" + name + ":9925/readyz")
	}
	t.Setenv("COVEY_NODE_DATA", dir+"/mx1")
	waitFor(t, "replication", func() string {
		client := admin.NewClient(dir + "/mx1")
		defer client.Close()
		status, err := ops.NodeStatus.Call(t.Context(), client, admin.Empty{})
		if err != nil {
			return err.Error()
		}
		if err := settled.Check(status, settled.Want{Nodes: 3, Voters: 3}); err != nil {
			return err.Error()
		}
		return ""
	})
	shell(accounts)
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", load).CombinedOutput() // may exceed command's minute
	report := string(out)
	if err != nil {
		t.Fatalf("%v\n%s", err, report)
	}
	// The verdict is not checked, because it depends on the speed of the machine.
	for _, want := range []string{`server settings: unknown`, `local delivery .* pass`, `node 3 \(mx3:9925\): [\d.]+ CPUs busy.*hardware: \d+ CPUs`} {
		if !regexp.MustCompile(want).MatchString(report) {
			t.Errorf("the report does not match %q", want)
		}
	}
	if regexp.MustCompile(`--tls|\[limits\]|did not accept`).MatchString(report) {
		t.Error("the report asks for other settings")
	}
	for _, row := range []string{"local delivery", "remote delivery", "POP retrieve"} {
		if !regexp.MustCompile(row + ` .* \d+\.\d\d % +[1-9]`).MatchString(report) {
			t.Errorf("the report has no samples of %s", row)
		}
	}
	if rejection := regexp.MustCompile(`(?m)^\d+ × .*: (5\d\d|-ERR \[AUTH\]).*`).FindString(report); rejection != "" {
		t.Errorf("the server rejected sessions: %s", rejection)
	}
	t.Log(report)
}
