package ops

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// The front ends that an operation can be missing from.
const (
	api = 1 << iota
	console
	both = api | console
)

// gaps lists the operations that the API or the console lacks. Add a new operation to both, or
// explain here why not.
var gaps = []struct {
	missing int
	reason  string
	ops     string
}{
	{both, "a step of covey backup or covey restore, which read or write the repository on the node's host",
		"BackupBegin BackupReport BackupClusters RestoreAccount ClusterRestored"},
	{both, "a step of covey export, which writes files on the node's host", "UserExport"},
	{both, "returns or replaces secrets that open all mail, so it needs access to the host",
		"BackupKeys SecretList SecretRotate"},
	{both, "disaster recovery, which can discard mail and must work without the quorum that logins need",
		"ClusterRecover ClusterRenew ShardRecreate NodeGiveUp"},
	{both, "decides who can log in, so a mistake would lock out the administrator who has to undo it",
		"AccountsShow AccountsSet AccountsTry OIDCShow OIDCSet OIDCRemove UserLink UserUnlink"},
	{both, "reads all stored mail, which can take hours", "NodeCheck Compare CompareContents"},
	{both, "gives rights to the users of the host, so it needs access to the host", "HostMailEnable HostMailDisable"},
	{both, "the CLI's probe; remote monitoring uses the HTTP health checks of the metrics listener", "NodeHealth"},
	{both, "shows progress on a terminal; the API's move returns when it is complete", "UserMoving"},
	{both, "reached through control.OutboundQueue, which combines its pages", "OutgoingMail"},
	{both, "its result is part of DiagnoseNode or of covey doctor", "DanglingList"},
	{both, "SummarizeDNS has the same results in a response of bounded size", "DiagnoseDomains"},
	{both, "permanently deletes recoverable mail, which a stolen session or token must not be able to do", "DeletedPurge"},
	{both, "not built yet: rules for remote replies, and recoverable mail across accounts", "QueueReplies DeletedAccounts"},

	{api, "a token that could create tokens would outlive its own revocation", "TokenCreate TokenRevoke"},
	{api, "a lookup for a confirmation page or prompt", "AliasesTo NodeLoss UserInShard FindAccount"},
	{api, "data for the console's overview; scripts use the metrics", "DiagnoseNode SummarizeDNS StatsHistory"},
	{api, "DomainSearch lists the domains a page at a time", "DomainList"},
	{api, "not built yet: reviving or purging a removed account", "UserRevive UserPurge"},

	{console, "reached through control.StartImport, which runs it in the background", "UserImport"},
	{console, "UserSearch lists the accounts, with their names and last logins", "UserList"},
	{console, "not built yet: uploading a message to test the rules; a log-only rule can be tried there", "RuleTest"},
	{console, "not built yet: changing the limits for a receiver, which the Queue page lists", "QueueLimit"},
	{console, "not built yet: importing a DKIM key, and moving an account", "KeyImport UserMove"},
}

func TestFrontEndsOfferEveryOperation(t *testing.T) {
	listed := map[string]int{}
	for _, g := range gaps {
		for name := range strings.FieldsSeq(g.ops) {
			if listed[name] != 0 {
				t.Errorf("%s is listed twice", name)
			}
			listed[name] = g.missing
		}
	}
	frontEnds := []struct {
		name string
		bit  int
		uses map[string]bool
	}{{"API", api, uses(t, "../../../console/api")}, {"console", console, uses(t, "../../../console")}}
	inspect(t, ".", func(n ast.Node) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			return
		}
		name := spec.Names[0].Name
		for _, f := range frontEnds {
			switch excused := listed[name]&f.bit != 0; {
			case !f.uses[name] && !excused:
				t.Errorf("the %s lacks %s: add it, or give the reason in gaps", f.name, name)
			case f.uses[name] && excused:
				t.Errorf("the %s has %s: remove it from gaps", f.name, name)
			}
		}
		delete(listed, name)
	})
	for name := range listed {
		t.Errorf("gaps lists %s, which is not an operation", name)
	}
}

// uses returns the operations that the package in dir refers to.
func uses(t *testing.T, dir string) map[string]bool {
	found := map[string]bool{}
	inspect(t, dir, func(n ast.Node) {
		if s, ok := n.(*ast.SelectorExpr); ok {
			if pkg, ok := s.X.(*ast.Ident); ok && pkg.Name == "ops" {
				found[s.Sel.Name] = true
			}
		}
	})
	return found
}

// inspect calls visit for every syntax node of the package in dir, without its tests.
func inspect(t *testing.T, dir string, visit func(ast.Node)) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			visit(n)
		}
	}
}
