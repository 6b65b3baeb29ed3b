package covey_test

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/covey-mail/covey"

// layers gives every package its height; a package may import only what lies
// lower. Packages of one height are independent of each other, except at height 1.
// A directory below another has its height unless it is named itself.
var layers = map[string]int{
	".":                               0,
	"internal":                        1,
	"storage/seglog":                  2,
	"storage/internal/pack":           2,
	"storage":                         3,
	"membership":                      3,
	"placement":                       3,
	"inbound":                         3,
	"inbound/auth":                    5,
	"inbound/spam":                    5,
	"inbound/rspamd":                  5,
	"internal/service/clamd":          6,
	"replica":                         3,
	"directory":                       4,
	"mailbox":                         4,
	"internal/service/walk":           4,
	"logon":                           5,
	"delivery":                        5,
	"rules":                           3,
	"sieve":                           4,
	"sievestore":                      4,
	"outbound":                        5,
	"outbound/mx":                     4,
	"ldapuser":                        4,
	"sso":                             6,
	"sqluser":                         5,
	"account":                         5,
	"transfer":                        5,
	"backup":                          6,
	"junk":                            6,
	"internal/service/copier":         6,
	"internal/service/packtest":       6,
	"internal/service/push":           6,
	"internal/service/brand":          6,
	"internal/service/unattended":     6,
	"backup/restore":                  7,
	"migrate":                         7,
	"submission":                      6,
	"httpd":                           6,
	"autoconfig":                      5,
	"smtpd":                           7,
	"imapd":                           7,
	"pop3d":                           7,
	"managesieved":                    7,
	"webmail":                         8,
	"webmail/display":                 5,
	"webmail/calendar":                5,
	"webmail/highlight":               5,
	"webmail/unwrap":                  5,
	"webmail/vcard":                   5,
	"mta":                             7,
	"dnsd":                            7,
	"bench":                           7,
	"node/admin":                      7,
	"internal/admin/settings":         8,
	"internal/admin/ops":              8,
	"internal/admin/settled":          8,
	"internal/admin/mailscan":         8,
	"internal/admin/ruletext":         8,
	"node/route":                      8,
	"node/reconcile":                  8,
	"node/move":                       8,
	"node/quota":                      8,
	"node/compare":                    8,
	"node/internal/namelist":          7,
	"node/keys":                       8,
	"node/maillog":                    8,
	"node/folder":                     7,
	"node/internal":                   8,
	"internal/admin/copytarget":       9,
	"internal/admin/opstest":          9,
	"internal/admin/audittext":        9,
	"cmd/covey/internal/domainexport": 10,
	"cmd/covey/internal/importer":     10,
	"bench/paper":                     9,
	"node/userfile":                   9,
	"node/doctor":                     9,
	"node/stats":                      9,
	"node/acme":                       9,
	"node/rebalance":                  9,
	"node/backups":                    9,
	"node/retention":                  9,
	"node/cluster":                    9,
	"node/recovery":                   9,
	"internal/admin/setupfile":        10,
	"node/internal/peers":             10,
	"node/internal/probe":             10,
	"node/internal/repair":            10,
	"node/internal/pickup":            10,
	"node/internal/quotawarn":         10,
	"node/internal/stablename":        10,
	"node/internal/dnscheck":          11,
	"node/internal/undelete":          11,
	"node/internal/mailcopy":          11,
	"node/internal/secure":            11,
	"node/internal/compaction":        11,
	"node/internal/invite":            11,
	"node/internal/importjob":         11,
	"node/internal/accountstate":      10,
	"node/internal/naming":            10,
	"node/internal/contents":          11,
	"node/internal/shardview":         11,
	"node/internal/transfers":         11,
	"node/internal/accountdata":       12,
	"node/internal/aliases":           12,
	"node/internal/backupadmin":       12,
	"node/internal/domains":           12,
	"node/internal/lifecycle":         12,
	"node/internal/logins":            12,
	"node/internal/moves":             12,
	"node/internal/queues":            12,
	"node/internal/receivers":         12,
	"node/internal/routes":            12,
	"node/internal/secrets":           12,
	"node/internal/spamadmin":         12,
	"node/internal/topology":          12,
	"node/internal/mailrules":         12,
	"node/internal/mailremoval":       13,
	"internal/service/mailquery":      6,
	"node/internal/upkeep":            12,
	"node/internal/tracing":           12,
	"node/internal/domainremoval":     13,
	"node/internal/holds":             13,
	"node/internal/status":            13,
	"node/internal/users":             13,
	"node/internal/leavers":           14,
	"node/internal/hostmail":          14,
	"node/control":                    15,
	"node/internal/setup":             16,
	"console/api":                     16,
	"console":                         17,
	"node":                            18,
	"cmd":                             19,
	"test":                            20,

	"internal/service/benchsender": 6,

	// Calendars and contacts, from the formats to the front end and the workers.
	"internal/visible":              3,
	"internal/calendar/csvlayout":   2,
	"internal/calendar/ical":        2,
	"internal/calendar/imip":        2,
	"internal/calendar/booking":     3,
	"internal/calendar/eventedit":   3,
	"internal/calendar/itip":        3,
	"internal/calendar/vcard":       3,
	"internal/calendar/collection":  4,
	"internal/calendar/meeting":     5,
	"internal/calendar/calendars":   6,
	"internal/calendar/meetingtest": 6,
	"internal/calendar/objectfile":  6,
	"internal/calendar/dav":         7,
	"internal/calendar/meetingmail": 7,
}

// internalGroups gives the range of heights for each group of packages in internal. Every other
// package there is a leaf: it has height 1, and imports only other leaves and the root package.
var internalGroups = map[string]struct{ lowest, highest int }{
	"service":  {4, 6},  // built on storage or the mail services, and below the front ends
	"calendar": {2, 7},  // above the leaves, and below webmail and the node
	"admin":    {8, 11}, // built on node/admin, and shared by the node, the console and the CLI
	"visible":  {3, 3},  // reads invitations, and is used by the text index
}

func TestInternalShowsItsLayers(t *testing.T) {
	checked := make(map[string]bool)
	eachGoFile(t, func(path string) {
		pkg := filepath.Dir(path)
		rest, internal := strings.CutPrefix(pkg, "internal/")
		if !internal || checked[pkg] {
			return
		}
		checked[pkg] = true
		_, height, _ := layerOf(pkg)
		name, _, _ := strings.Cut(rest, "/")
		group, grouped := internalGroups[name]
		switch {
		case !grouped && height != 1:
			t.Errorf("%s is not a leaf: move it to internal/service, to internal/admin, or next to its only user", pkg)
		case grouped && (height < group.lowest || height > group.highest):
			t.Errorf("%s has height %d: give it one from %d to %d in layers_test.go", pkg, height, group.lowest, group.highest)
		}
	})
}

func TestLayersExist(t *testing.T) {
	for dir := range layers {
		if _, err := os.Stat(dir); err != nil {
			t.Errorf("remove the layer of %s: %v", dir, err)
		}
	}
}

// forbidden are edges that the heights allow and the design does not.
var forbidden = map[[2]string]string{
	{"replica", "storage"}:    "replica knows nothing about mail; state machines are an interface",
	{"storage", "replica"}:    "storage applies commands in the order it is given",
	{"membership", "storage"}: "gossip knows nodes, not users",
	{"directory", "replica"}:  "the directory proposes through an interface, so that tests need no Raft",
	{"mailbox", "replica"}:    "mailbox operations reach shards through mailbox.Shards",
	{"directory", "storage"}:  "the directory is a separate state machine",
	{"smtpd", "storage"}:      "front ends reach shards through services",
	{"smtpd", "replica"}:      "front ends reach shards through services",
	{"imapd", "replica"}:      "front ends reach shards through services",
	{"pop3d", "replica"}:      "front ends reach shards through services",
	{"webmail", "replica"}:    "front ends reach shards through services",
}

// withoutHTTP lists the top-level directories whose packages must not import net/http.
var withoutHTTP = map[string]bool{"submission": true, "account": true, "mailbox": true}

func layerOf(pkg string) (string, int, bool) {
	for p := pkg; ; p = filepath.Dir(p) {
		if h, ok := layers[p]; ok && (p != "." || pkg == ".") {
			return p, h, true
		}
		if p == "." || p == "/" {
			return "", 0, false
		}
	}
}

func TestImportsGoOneWay(t *testing.T) {
	eachGoFile(t, func(path string) {
		if strings.HasSuffix(path, "_test.go") {
			return
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		from, height, ok := layerOf(filepath.Dir(path))
		if !ok {
			t.Errorf("%s: its package has no layer: give it one in layers_test.go", path)
			return
		}
		for _, imp := range file.Imports {
			name, err := strconv.Unquote(imp.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			checkEdge(t, path, from, height, name)
			if top, _, _ := strings.Cut(path, "/"); withoutHTTP[top] && strings.HasPrefix(name, "net/http") {
				t.Errorf("%s imports %s: mail logic must be usable from every front end", path, name)
			}
		}
	})
}

func checkEdge(t *testing.T, path, from string, height int, name string) {
	t.Helper()
	rest, ours := strings.CutPrefix(name, module)
	if !ours {
		if from == "." && strings.Contains(strings.Split(name, "/")[0], ".") {
			t.Errorf("%s imports %s: the vocabulary imports the standard library only", path, name)
		}
		return
	}
	to, h, ok := layerOf(strings.TrimPrefix(rest, "/"))
	if rest == "" {
		to, h, ok = ".", 0, true
	}
	if !ok || from == to {
		return
	}
	if reason, no := forbidden[[2]string{from, to}]; no {
		t.Errorf("%s imports %s: %s", path, name, reason)
	}
	if h > height || h == height && height > 1 {
		t.Errorf("%s (layer %d) imports %s (layer %d): imports go down only", path, height, name, h)
	}
}

// eachGoFile calls fn for every Go file of the module, by its path from the root.
func eachGoFile(t *testing.T, fn func(path string)) {
	t.Helper()
	eachFile(t, ".go", func(path string) {
		if !strings.HasPrefix(path, "deploy/helm/") { // a separate module, which no node links
			fn(path)
		}
	})
}

// eachFile calls fn for every file of the module with that ending.
func eachFile(t *testing.T, ending string, fn func(path string)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && path != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata") {
			return fs.SkipDir
		}
		if !d.IsDir() && strings.HasSuffix(path, ending) {
			fn(path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
