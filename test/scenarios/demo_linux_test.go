package scenarios

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/test/process"
)

// aloneWithLoopback is like alone, for a test that needs only loopback and its own /proc.
func aloneWithLoopback(t *testing.T) bool {
	t.Helper()
	if !alone(t) {
		return false
	}
	if err := unix.Mount("proc", "/proc", "proc", 0, ""); err != nil {
		t.Fatal(err)
	}
	command(t, "", "ip", "link", "set", "lo", "up")
	return true
}

// awaitDemoMail waits until two more messages, and all before them, have been read back.
func awaitDemoMail(d *process.Demo, up int) {
	before, _ := strconv.Atoi(d.Await(fmt.Sprintf(`%d of 3 nodes up: (\d+)`, up))[1])
	for {
		m := d.Await(`(\d+) acknowledged, (\d+) read back`)
		if read, _ := strconv.Atoi(m[2]); m[1] == m[2] && read >= before+2 {
			return
		}
	}
}

func signalDemo(t *testing.T, d *process.Demo, sig syscall.Signal) {
	t.Helper()
	if err := d.Cmd.Process.Signal(sig); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the nodes to exit", func() string {
		for _, pid := range d.Find(`process (\d+)`) {
			if args, _ := os.ReadFile("/proc/" + pid + "/cmdline"); len(args) > 0 { // empty for a zombie
				return "process " + pid + " is running"
			}
		}
		return command(t, "", "ss", "-Hltn", "sport = :10025")
	})
}

func TestDemoCluster(t *testing.T) {
	if !aloneWithLoopback(t) {
		return
	}
	d := process.StartDemo(t, covey, "--nodes", "3")
	for line := range strings.Lines(command(t, "", "ss", "-Hltun")) {
		if !strings.HasPrefix(strings.Fields(line)[4], "127.0.0.1:") {
			t.Errorf("not on loopback: %s", line)
		}
	}
	for _, url := range d.Find(`(http://\S+)`) {
		command(t, "", "curl", "-fsSL", url)
	}
	d.Type("kill 4\nstart 1\nkill 1")
	d.Await(`(?s)N is 1, 2 or 3.*Node 1 is already up.*Node 1 is down \(signal: killed\)`)
	awaitDemoMail(d, 2)

	squatter, err := net.Listen("tcp", d.Find(`SMTP (\S+),`)[0])
	if err != nil {
		t.Fatal(err)
	}
	d.Type("start 1")
	d.Await(`Node 1 is down .*in use`)
	squatter.Close()

	d.Type("kill 2\nkill 3\nstart 1\nstart 2")
	d.Input.Close()
	d.Await("until two nodes are up")
	awaitDemoMail(d, 2)

	signalDemo(t, d, syscall.SIGHUP)
	d.Wait()
	if m := d.Await(`Total: (\d+) acknowledged, (\d+) read back`); m[1] != m[2] {
		t.Error(m[0])
	}
	if left, err := os.ReadDir(d.TempDir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// A kept cluster starts again after the demo was killed, even if every node needs other ports.
func TestDemoClusterKept(t *testing.T) {
	if !aloneWithLoopback(t) {
		return
	}
	dir := t.TempDir()
	inbox := func(d *process.Demo) string {
		return command(t, "", "curl", "-sS", "-u", "alice@example.org:covey", "imap://"+d.Find(`IMAP (\S+),`)[2], "-X", "STATUS INBOX (MESSAGES UIDVALIDITY)")
	}
	d := process.StartDemo(t, covey, "--nodes", "3", "--keep", dir, "--log")
	d.Await("level=INFO")
	want := inbox(d)
	signalDemo(t, d, syscall.SIGKILL)

	for _, port := range []string{"17947", "18947", "19947", "17946", "18946", "19946", "18080"} {
		waitFor(t, "port "+port, func() string {
			l, err := net.Listen("tcp", "127.0.0.1:"+port)
			if err != nil {
				return err.Error()
			}
			t.Cleanup(func() { l.Close() })
			return ""
		})
	}
	d = process.StartDemo(t, covey, "--nodes", "3", "--keep", dir)
	if got := inbox(d); got != want {
		t.Errorf("the Inbox is %q, want %q", got, want)
	}
	awaitDemoMail(d, 3)
	d.Type("quit")
	d.Wait()
}

// The printed commands show the message that they send, and not a sample.
func TestDemoCommands(t *testing.T) {
	if !aloneWithLoopback(t) {
		return
	}
	d := process.StartDemo(t, covey)
	command(t, "", "sh", "-c", d.Find(`(printf 'From: ann.*\n.*)`)[0])
	for _, protocol := range []string{"imap", "pop3"} {
		read := d.Find(`(curl .*` + protocol + `://.*)`)[0]
		if got := command(t, "", "sh", "-c", read); !strings.Contains(got, "First mail.") {
			t.Errorf("%s printed:\n%s", read, got)
		}
	}
}
