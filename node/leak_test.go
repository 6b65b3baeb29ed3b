package node

import (
	"crypto/sha256"
	"database/sql"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/s3/s3test"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/backups"
	"github.com/covey-mail/covey/sso/ssotest"
)

const (
	secretMark = "m4rkeds3cret"

	// strayMark is the password of a URL in a field that is not meant for one. An error may quote it,
	// like any other invalid name, but the audit log may not.
	strayMark = "str4yp4ssword"
)

// A leakTest sends secrets to a node, and collects the texts in which they must not appear.
type leakTest struct {
	t       *testing.T
	n       *Node
	client  *admin.Client
	broken  string // the address of a server that closes every connection
	secrets []string
	errors  []string
	covered map[leakCase]bool
}

type leakCase struct {
	operation string
	field     requestField
	succeeds  bool
}

func TestAdminOperationsLeakNoSecrets(t *testing.T) {
	t.Parallel()
	var log logBuffer
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	outside(t, &cfg)
	n := withUsers(t, cfg)
	l := &leakTest{t: t, n: n, client: admin.NewClient(cfg.Node.Data), broken: closingServer(t), covered: map[leakCase]bool{}}
	defer l.client.Close()
	l.watch(secretMark)

	saved := l.sendAccountSecrets()
	l.sendServiceSecrets()
	l.sendDatabaseSecrets()
	l.sendBackupSecrets()
	l.receiveSecrets()
	submit(t, n, "traced", bobAddr)
	for _, operation := range n.control.Operations() {
		l.checkCovered(operation)
		l.sweep(operation, saved)
	}

	audit := fmt.Sprint(call(t, n, ops.AuditList, admin.AuditRequest{Limit: 1000}))
	status, _ := json.Marshal(call(t, n, ops.NodeStatus, admin.Empty{}))
	_, metrics := get(t, n, "/metrics")
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	traces, _ := os.ReadFile(filepath.Join(cfg.Node.Data, "mail.log"))
	commands := regexp.MustCompile(`admin command.*`).FindAllString(log.String(), -1)
	l.search("the log", log.String(), "request.address=restored@example.org")
	l.search("the traces", string(traces), bobAddr)
	l.search("the errors", strings.Join(l.errors, "\n"), "unknown.example")
	l.search("the status", string(status), cfg.Node.Hostname)
	l.watch(strayMark)
	l.search("the metrics", metrics, "covey_")
	l.search("the audit log", audit, "address:restored@example.org")
	l.search("the logged commands", strings.Join(commands, "\n"), admin.UserAdd)
}

func closingServer(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

// watch adds a secret in the encodings that JSON and fmt would give it.
func (l *leakTest) watch(secret string) {
	b := []byte(secret)
	l.secrets = append(l.secrets, secret, base64.StdEncoding.EncodeToString(b), hex.EncodeToString(b), strings.Trim(fmt.Sprint(b), "[]"))
}

// search looks for the secrets in a text. expected shows that it is the right text.
func (l *leakTest) search(where, text, expected string) {
	if !strings.Contains(text, expected) {
		l.t.Errorf("%q is missing from %s", expected, where)
	}
	for _, secret := range l.secrets {
		if i := strings.Index(text, secret); i >= 0 {
			l.t.Errorf("%q is in %s, after %q", secret, where, text[max(0, i-150):i])
		}
	}
}

func (l *leakTest) send(operation string, req any) error {
	err := l.client.Do(l.t.Context(), operation, req, new(json.RawMessage))
	if err != nil {
		l.errors = append(l.errors, operation+": "+err.Error())
	}
	return err
}

// cases sends requests that must fail, and then one that must succeed.
func (l *leakTest) cases(operation string, good any, bad ...any) {
	l.t.Helper()
	for i, req := range append(bad, good) {
		succeeds := i == len(bad)
		if err := l.send(operation, req); (err == nil) != succeeds {
			l.t.Errorf("%s with %+v: %v", operation, req, err)
		}
		eachText(reflect.ValueOf(req), requestField{}, func(f requestField, text string) {
			l.covered[leakCase{operation, f, succeeds}] = true
			if f.secret() && !strings.Contains(text, secretMark) {
				l.watch(text)
			}
		})
	}
}

func (l *leakTest) request(operation string, text func(requestField) string) any {
	req := reflect.New(requestType(l.n, operation))
	fillTexts(req.Elem(), requestField{}, text)
	return req.Interface()
}

func (l *leakTest) checkCovered(operation string) {
	l.request(operation, func(f requestField) string {
		covered := l.covered[leakCase{operation, f, true}] && l.covered[leakCase{operation, f, false}]
		if f.secret() && !covered {
			l.t.Errorf("%s: %s.%s needs a case that succeeds and one that fails, or a place in publicFields", operation, f.owner, f.name)
		}
		return ""
	})
}

// sweep runs an operation with a secret in every text field, and then on an account that has secrets.
func (l *leakTest) sweep(operation string, saved directory.DumpedAccount) {
	_ = l.send(operation, l.request(operation, func(f requestField) string {
		if f.secret() {
			return secretMark
		}
		return "https://user:" + strayMark + "@" + l.broken
	}))
	_ = l.send(operation, l.request(operation, func(f requestField) string {
		switch f.name {
		case "Address", "Addresses", "Name":
			address := operation + "@example.org"
			_ = l.send(admin.RestoreAccount, admin.RestoreAccountRequest{Account: saved, Address: address})
			return address
		case "Domain":
			return "example.org"
		case "Delegate", "Targets", "Senders":
			return bobAddr
		}
		return ""
	}))
}

// sendAccountSecrets returns an account from a backup, with every kind of secret.
func (l *leakTest) sendAccountSecrets() (saved directory.DumpedAccount) {
	sum := sha256.Sum256([]byte(secretMark))
	hash := "{SHA256}" + base64.StdEncoding.EncodeToString(sum[:])
	for _, operation := range []string{admin.UserAdd, admin.UserSet} {
		l.cases(operation, admin.UserRequest{Address: "password@example.org", Password: new(secretMark)},
			admin.UserRequest{Address: "a@unknown.example", Password: new(secretMark)},
			admin.UserRequest{Address: "password@example.org", Password: new(strings.Repeat(secretMark, 500))})
		l.cases(operation, admin.UserRequest{Address: "hash@example.org", Hash: &hash},
			admin.UserRequest{Address: "hash@example.org", Hash: new("{UNKNOWN}" + secretMark)},
			admin.UserRequest{Address: "hash@example.org", Hash: new("$6$" + secretMark)})
	}
	lines := []string{"imported@example.org " + hash, secretMark, secretMark + "@unknown.example x"}
	l.cases(admin.UserImport, admin.ImportRequest{Lines: lines}, admin.ImportRequest{Lines: lines, Quotas: []int64{1}})

	err := l.client.DumpDirectory(l.t.Context(), func(page *directory.Dump) error {
		for _, a := range page.Accounts {
			if a.Address.Local == "password" {
				saved = a
			}
		}
		return nil
	})
	if err != nil {
		l.t.Fatal(err)
	}
	call(l.t, l.n, ops.UserPurge, admin.Name{Name: "password@example.org"})
	saved.Authenticators = []directory.DumpedAuthenticator{{Kind: directory.SecondFactor, Name: "totp", Value: []byte(secretMark)}}
	l.cases(admin.RestoreAccount, admin.RestoreAccountRequest{Account: saved, Address: "restored@example.org"},
		admin.RestoreAccountRequest{Account: saved, Address: aliceAddr})
	return saved
}

func (l *leakTest) sendServiceSecrets() {
	for _, selector := range []string{"kept", "removed"} {
		key := (&tenants{t: l.t}).newKey(selector)
		l.watch(strings.Split(key.PEM, "\n")[1])
		l.cases(admin.KeyImport, key, admin.KeyRequest{Domain: key.Domain, Selector: selector, PEM: secretMark})
	}
	l.cases(admin.KeyRemove, admin.KeyRequest{Domain: "example.org", Selector: "removed", PEM: secretMark}, admin.KeyRequest{PEM: secretMark})

	route := func(via string) (r admin.RouteRequest) {
		r.RouteKey = admin.RouteKey{Kind: "recipient", Match: "outside.example"}
		r.RouteOptions = admin.RouteOptions{Via: via, User: "user"}
		r.Password = secretMark
		r.Replace = true
		return r
	}
	oidc := func(issuer string) admin.OIDCRequest {
		return admin.OIDCRequest{Issuer: issuer, ClientID: ssotest.ClientID, ClientSecret: secretMark}
	}
	message := []byte("From: a@example.net\r\nSubject: " + secretMark + "\r\n\r\n" + secretMark + "\r\n")
	l.cases(admin.RuleTest, admin.RuleQuery{Message: message}, admin.RuleQuery{Message: message, Client: "no address"})
	provider := ssotest.New(l.t)
	login := "user:" + secretMark + "@" + l.broken
	for _, url := range []string{login, "https://" + login, "https://" + l.broken + "/?token=" + secretMark} {
		l.cases(admin.RouteAdd, route(l.broken), route(url))
		l.cases(admin.OIDCSet, oidc(provider.URL), oidc(url), oidc("http://"+l.broken))
		l.cases(admin.ClusterSet, admin.Settings{WebmailURL: new("https://mail.example.org")}, admin.Settings{WebmailURL: &url})
	}
}

func (l *leakTest) sendDatabaseSecrets() {
	path := filepath.Join(l.t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", path)
	if err != nil {
		l.t.Fatal(err)
	}
	defer db.Close()
	_, err = db.ExecContext(l.t.Context(), "CREATE TABLE users AS SELECT 'sql' userid, 'example.org' domain, '{PLAIN}"+secretMark+"' password")
	if err != nil {
		l.t.Fatal(err)
	}
	setting := func(url, rest string) admin.AccountsRequest {
		return admin.AccountsRequest{Address: "sql@example.org", Setting: fmt.Sprintf("schema = \"dovecot\"\nurl = %q\n%s\n", url, rest)}
	}
	login := "://user:" + secretMark + "@" + l.broken + "/mail"
	for _, operation := range []string{admin.AccountsTry, admin.AccountsSet} {
		l.cases(operation, setting("sqlite:"+path, "# "+secretMark),
			setting("postgres"+login, ""), setting("mysql"+login, ""), setting("ldaps"+login, ""), setting("other"+login, ""),
			setting("postgres://user@"+l.broken+"/mail", `password = "`+secretMark+`"`),
			setting("postgres://user@"+l.broken+"/mail", "password = "+secretMark))
	}
	call(l.t, l.n, ops.AccountsSet, admin.AccountsRequest{})
}

func (l *leakTest) sendBackupSecrets() {
	key, err := backup.NewKey()
	if err != nil {
		l.t.Fatal(err)
	}
	l.watch(regexp.MustCompile(`AGE-SECRET-KEY-1\w+`).FindString(string(key.Marshal())))
	target := admin.BackupTarget{Destination: "s3://" + s3test.Bucket + "/covey", Endpoint: s3test.Start(l.t).URL, Region: "test"}
	secrets := admin.BackupSecrets{Key: key.Marshal(), AccessKey: secretMark, SecretKey: secretMark, SessionToken: secretMark}
	store, err := backups.NewStore(target, secrets)
	if err != nil {
		l.t.Fatal(err)
	}
	defer backups.CloseStore(store)
	repo, err := backup.Create(l.t.Context(), store, key)
	if err != nil {
		l.t.Fatal(err)
	}
	target.Repository = repo.ID()
	request := func(destination, endpoint string, key []byte) admin.BackupRequest {
		r := admin.BackupRequest{Target: new(target), Secrets: new(secrets), State: admin.BackupPaused}
		r.Target.Destination = destination
		r.Target.Endpoint = endpoint
		r.Secrets.Key = key
		return r
	}
	login := "://user:" + secretMark + "@"
	l.cases(admin.BackupSet, request(target.Destination, target.Endpoint, secrets.Key),
		request(target.Destination, target.Endpoint, []byte(secretMark)),
		request("s3://missing", target.Endpoint, secrets.Key),
		request("s3"+login+s3test.Bucket, target.Endpoint, secrets.Key),
		request("sftp"+login+l.broken, target.Endpoint, secrets.Key),
		request(target.Destination, "http"+login+l.broken, secrets.Key))
}

// receiveSecrets runs the operations that generate a secret.
func (l *leakTest) receiveSecrets() {
	l.watch(call(l.t, l.n, ops.TokenCreate, admin.TokenRequest{Name: "ci", Role: admin.ReadOnly}).Secret)
	link := call(l.t, l.n, ops.UserInvite, admin.InviteRequest{Address: "invited@example.org"}).URL
	l.watch(link[len(link)-20:])
	l.watch(call(l.t, l.n, ops.UserSecure, admin.SecureRequest{Address: "hash@example.org"}).Password)
}
