package scenarios

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/thirdparty"
)

//go:embed testdata/split.cf
var splitPostfixConf string

const splitDovecotConf = `
hostname = old.example.org
submission_host = ` + oldServerIP + `:25
protocol lmtp {
  mail_plugins = sieve
}
`

// An oldServer is the Postfix and Dovecot that a domain moves away from.
type oldServer struct {
	t          *testing.T
	prefix     string // where Postfix is unpacked
	dir        string
	postfix    *thirdparty.Server
	forwarders []string // the accounts that the virtual table forwards to the assistant
	transport  string   // the text of the table
}

func startOldServer(t *testing.T, prefix string) *oldServer {
	dir, err := os.MkdirTemp("", "covey-split-") // the servers' users cannot enter t.TempDir
	if err == nil {
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	s := &oldServer{t: t, prefix: prefix, dir: dir, forwarders: []string{splitDesk, splitSales}}
	var accounts []thirdparty.Account
	for _, address := range splitAccounts()[1:] {
		accounts = append(accounts, thirdparty.Account{Address: address, Hash: "{PLAIN}" + officePassword})
	}
	dovecot, err := thirdparty.StartDovecotWith(t.Context(), s.path("dovecot"), accounts, splitDovecotConf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(dovecot.Stop)
	s.createHomes()
	s.write("mailboxes", strings.Join(splitAccounts(), " OK\n")+" OK\n")
	s.removeForwarding(nil)
	s.write("main.cf", "compatibility_level = 3.6\nmail_owner = news\nsetgid_group = uucp\nshlib_directory = no\n") // for postmap
	s.addTransports(splitStaff()[:1])
	server, err := thirdparty.RunPostfix(t.Context(), thirdparty.PostfixSetup{
		Prefix: prefix, Dir: dir, Addr: oldServerIP + ":25", Main: splitPostfixConf,
		Settings: map[string]any{"IP": oldServerIP, "Auth": dovecot.Addr["auth"]},
	})
	if err != nil {
		t.Fatal(err)
	}
	s.postfix = server
	t.Cleanup(func() {
		server.Stop()
		if t.Failed() {
			t.Logf("Postfix:\n%s", s.log())
		}
	})
	return s
}

// createHomes creates the manager's script, and the Maildirs of the accounts that get no mail.
func (s *oldServer) createHomes() {
	for _, address := range []string{splitDesk, splitSales, splitManager} {
		dir := s.maildir(address)
		command(s.t, "", "mkdir", "-p", dir+"/cur", dir+"/new", dir+"/tmp")
	}
	s.write("dovecot/mail/"+splitManager+"/.dovecot.sieve", fmt.Sprintf("redirect %q;\nkeep;\n", splitAssistant()))
	command(s.t, "", "chown", "-R", "mail:", s.path("dovecot/mail"))
}

// removeForwarding writes the virtual table without the given accounts.
func (s *oldServer) removeForwarding(moved []string) {
	s.forwarders = slices.DeleteFunc(s.forwarders, func(address string) bool { return slices.Contains(moved, address) })
	table := splitList + " " + strings.Join(splitStaff(), ", ") + "\n"
	for _, address := range s.forwarders {
		table += address + " " + splitAssistant() + "\n"
	}
	s.write("virtual.new", table) // a process that starts now must not read half of it
	if err := os.Rename(s.path("virtual.new"), s.path("virtual")); err != nil {
		s.t.Fatal(err)
	}
}

func (s *oldServer) path(name string) string { return filepath.Join(s.dir, name) }

func (s *oldServer) maildir(address string) string {
	return s.path("dovecot/mail/" + address + "/Maildir")
}

func (s *oldServer) write(name, text string) {
	if err := os.WriteFile(s.path(name), []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

func (s *oldServer) log() string {
	text, _ := os.ReadFile(s.path("log")) // missing until the first line
	return string(text)
}

// run runs one of Postfix's commands.
func (s *oldServer) run(name string, args ...string) string {
	s.t.Helper()
	env := []string{"MAIL_CONFIG=" + s.dir, "LD_LIBRARY_PATH=" + s.prefix + "/usr/lib/postfix", s.prefix + "/usr/sbin/" + name}
	return command(s.t, "", "env", append(env, args...)...)
}

// queued returns the IDs of the messages in the named queues.
func (s *oldServer) queued(queues ...string) (ids []string) {
	for line := range strings.Lines(s.run("postqueue", "-j")) {
		var m struct {
			Queue string `json:"queue_name"`
			ID    string `json:"queue_id"`
		}
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			s.t.Fatalf("postqueue printed %q: %v", line, err)
		}
		if slices.Contains(queues, m.Queue) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (s *oldServer) addTransports(addresses []string) {
	for _, address := range addresses {
		s.transport += address + "  smtp:[mail.example.org]\n"
	}
	s.write("transport", s.transport)
	s.run("postmap", s.path("transport"))
}

// reload does what "postfix reload" does, and waits for the exit of the queue manager, which may have
// routed messages by the previous table.
func (s *oldServer) reload() {
	qmgr := strings.TrimSpace(command(s.t, "", "pgrep", "-x", "-P", fmt.Sprint(s.postfix.PID), "qmgr"))
	if err := syscall.Kill(s.postfix.PID, syscall.SIGHUP); err != nil {
		s.t.Fatal(err)
	}
	waitFor(s.t, "the reload", func() string {
		if _, err := os.Stat("/proc/" + qmgr); err == nil {
			return "qmgr is still running"
		}
		return ""
	})
}

// awaitDeliveries waits until each message that is queued now has been delivered, deferred or held.
func (s *oldServer) awaitDeliveries() {
	pending := s.queued("incoming", "active")
	flushed := time.Now()
	waitFor(s.t, "Postfix's deliveries", func() string {
		busy := s.queued("incoming", "active")
		pending = slices.DeleteFunc(pending, func(id string) bool { return !slices.Contains(busy, id) })
		if time.Since(flushed) > 3*time.Second { // a message that was in flight at a reload waits for a minute
			s.run("postqueue", "-f")
			flushed = time.Now()
		}
		return strings.Join(pending, " ")
	})
}
