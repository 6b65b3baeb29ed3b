package containers

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

// follow runs a line of docs/guides/containers.md in a shell on the host, and returns its output.
func (c *cluster) follow(line string) string {
	c.t.Helper()
	return c.followWithInput("", line)
}

// followWithInput is follow with standard input. The host's paths are moved into the working
// directory, and no terminal is requested.
func (c *cluster) followWithInput(in, line string) string {
	c.t.Helper()
	if !strings.Contains(readFile(c.t, repositoryPath(c.t, "docs/guides/containers.md")), "\n"+line+"\n") {
		c.t.Fatalf("docs/guides/containers.md does not have the line %q", line)
	}
	c.t.Log(line)
	line = strings.NewReplacer(
		"docker compose", `"$@"`, "exec node1", "exec -T node1", "--rm -v", "--rm -T -v",
		"/var/vmail", `"$PWD"/vmail`, "/srv/export", `"$PWD"/export`,
	).Replace(line)
	return must(c.t, in, append([]string{"sh", "-c", `cd "$0" && ` + line, c.work}, composeCommand(c.file)...)...)
}

func (c *cluster) wantText(got, want string) {
	c.t.Helper()
	if !strings.Contains(got, want) {
		c.t.Errorf("no %q in:\n%s", want, got)
	}
}

// The guide works from the first start to the loss of every node.
func TestComposeGuide(t *testing.T) {
	c := newCluster(t)
	if os.Geteuid() != 0 {
		t.Fatal("the guide gives directories to the image's user, so this test needs root")
	}
	c.follow("docker compose up -d --build")
	c.awaitSettled()
	c.logInAsFirstOperator()
	c.addUser()
	c.importMaildir()
	c.deliver("node2", "before the backup")
	c.openConsole()
	c.backUp()
	c.restoreAccount()
	c.export()

	c.compose("stop", "node1")
	c.export()

	c.restoreCluster()
}

// importSize is enough files for their names to be spooled to a temporary file.
const importSize = 12_000

func (c *cluster) importMaildir() {
	dir := filepath.Join(c.work, "vmail/alice/Maildir")
	for _, sub := range []string{"cur", "new", ".Old/cur", ".Old/new"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			c.t.Fatal(err)
		}
	}
	for i := range importSize {
		name := fmt.Sprintf("%s/.Old/cur/%d.M%dP1.%s:2,S", dir, 1_700_000_000+i, i, strings.Repeat("host", 50))
		if err := os.WriteFile(name, fmt.Appendf(nil, "Subject: old %d\n\nHello.\n", i), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
	if _, err := exec.LookPath("setfacl"); err == nil {
		c.follow("setfacl -R -m u:65532:rX /var/vmail")
	} else {
		must(c.t, "", "chmod", "-R", "o+rX", filepath.Join(c.work, "vmail"))
	}
	out := c.follow("docker compose run --rm -v /var/vmail:/import:ro admin import maildir alice@example.org /import/alice/Maildir")
	c.wantText(out, fmt.Sprint(importSize, " imported"))
}

// export checks that an export has the imported and the delivered mail.
func (c *cluster) export() {
	c.follow("install -d -o 65532 -m 0700 /srv/export")
	c.follow("docker compose run --rm -v /srv/export:/export admin export alice@example.org /export/alice")
	dir := filepath.Join(c.work, "export/alice")
	for folder, want := range map[string]int{".": len(c.sent), ".Old": importSize} {
		if files, err := os.ReadDir(filepath.Join(dir, folder, "cur")); err != nil || len(files) != want {
			c.t.Errorf("exported %d messages of %q (%v), want %d", len(files), folder, err, want)
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		c.t.Fatal(err)
	}
}

// openConsole logs in at each node's published port.
func (c *cluster) openConsole() {
	c.follow("docker compose exec node1 /covey role set alice@example.org operator")
	for _, port := range []string{"2926", "3926", "4926"} {
		page := c.logIn(port, "/cluster", user, "secret")
		for _, service := range nodes() {
			c.wantText(page, service+".example.org")
		}
	}
}

// logIn logs in to the console or webmail at a published port, and returns the page at path.
func (c *cluster) logIn(port, path, address, password string) string {
	c.t.Helper()
	jar, _ := cookiejar.New(nil) // it has no errors without options
	client := http.Client{Jar: jar, Timeout: waitTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	site := "https://127.0.0.1:" + port
	form := url.Values{"user": {address}, "password": {password}, "next": {path}}
	req, err := http.NewRequest(http.MethodPost, site+"/login", strings.NewReader(form.Encode()))
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header = http.Header{"Origin": {site}, "Content-Type": {"application/x-www-form-urlencoded"}}
	resp, err := client.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK || resp.Request.URL.Path != path {
		c.t.Fatalf("%s: %s, %v\n%s", resp.Request.URL, resp.Status, err, page)
	}
	return string(page)
}

// firstOperator is the account that a new cluster creates.
const firstOperator = "admin@example.com"

// logInAsFirstOperator uses the generated password, and then removes the account.
func (c *cluster) logInAsFirstOperator() {
	waitFor(c.t, "the first operator exists", func() bool { return strings.Contains(c.covey("node1", "", "role", "list"), firstOperator) })
	password := strings.TrimSpace(c.follow("docker compose exec node1 /covey secret password --show /secret/operator.password"))
	c.wantText(c.logIn("2926", "/cluster", firstOperator, password), "node1.example.org")
	c.wantText(c.logIn("2443", "/", firstOperator, password), "Inbox")
	if strings.Contains(c.compose("logs"), password) {
		c.t.Error("the password is in the logs")
	}
	c.wantText(c.follow("docker compose exec node1 /covey apply /setup/setup.toml"), "nothing changed")
	c.covey("node1", "", "user", "remove", firstOperator, "--yes")
}

func (c *cluster) wantNoFirstOperator() {
	c.t.Helper()
	if strings.Contains(c.covey("node1", "", "user", "list"), firstOperator) {
		c.t.Error("the set-up file was applied to a cluster that is not new")
	}
}

func (c *cluster) backUp() {
	c.follow("docker compose exec node1 /covey backup set --to /var/backups/covey --key-file /var/lib/covey/backup.key")
	waitFor(c.t, "the first backup is complete", func() bool { return c.status("node2").Backup.LastGood != nil })
	c.follow("docker compose exec -T node1 /covey backup key > backup.key")
	c.wantText(c.follow("docker compose exec -T node1 /covey backup verify --key-file - < backup.key"), "no problems found")
	c.wantText(c.covey("node3", "", "backup", "run"), "is complete") // the volume is shared
}

func (c *cluster) restoreAccount() {
	conn, err := mailclient.Server{Addr: c.addr("node3", "993"), TLS: true}.Connect()
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	for _, command := range []string{"LOGIN " + user + " secret", "SELECT INBOX", `STORE 1:* +FLAGS (\Deleted)`, "EXPUNGE"} {
		if _, err := conn.IMAP(command); err != nil {
			c.t.Fatal(err)
		}
	}
	c.follow("docker compose exec node1 /covey restore --account alice@example.org")
	c.checkInbox("node2")
}

// restoreCluster removes everything but the backup and the operator's copy of its key.
func (c *cluster) restoreCluster() {
	records := c.dkimRecords("node2")
	c.compose("down")
	for _, volume := range append(nodes(), "secret") {
		must(c.t, "", "docker", "volume", "rm", project+"_"+volume)
	}
	c.follow("docker compose run --rm -T admin restore --from /var/backups/covey/ --key-file - < backup.key")
	c.follow("docker compose run --rm -T admin secret restore /secret/cluster.secret --from /var/backups/covey/ --key-file - < backup.key")
	c.follow("docker compose up -d")
	c.awaitSettled()
	c.deliver("node2", "after the restore")
	c.checkInbox("node3")
	c.wantNoFirstOperator()
	c.export()
	if got := c.dkimRecords("node3"); got != records || got == "" {
		c.t.Errorf("DKIM records after the restore:\n%s\nbefore:\n%s", got, records)
	}
	c.covey("node1", "", "queue", "release", "--all")
	c.covey("node1", "", "backup", "set", "--resume")
	c.wantText(c.covey("node2", "", "backup", "run"), "is complete")
}

// dkimRecords returns the domain's public keys. A node lists only those that it can decrypt.
func (c *cluster) dkimRecords(service string) (records string) {
	for line := range strings.Lines(c.covey(service, "", "domain", "dns", "example.org")) {
		if strings.Contains(line, "v=DKIM1") {
			records += line
		}
	}
	return records
}
