package node

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/userfile"
)

func TestImportChangesNoAccountByAccident(t *testing.T) {
	t.Parallel()
	const old = "{PLAIN-MD5}5ebe2294ecd0e0f08eab7690d2a6ee69"
	n := run(t, onlySMTP(config(t.TempDir())))
	call(t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	for name, disabled := range map[string]bool{"kept": false, "busy": false, "off": true} {
		call(t, n, ops.UserAdd, admin.UserRequest{Address: name + "@example.org", Hash: new(old), Disabled: &disabled})
	}
	path := filepath.Join(t.TempDir(), "users.db")
	db, err := sql.Open("sqlite", path)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), "CREATE TABLE u (name, password, disabled); INSERT INTO u VALUES ('sql', '"+old+"', 0), ('sqloff', '"+old+"', 1), ('star', '*', 0)"); err != nil {
		t.Fatal(err)
	}
	call(t, n, ops.AccountsSet, admin.AccountsRequest{Setting: "url = \"sqlite:" + path + "\"\nscheme = \"PLAIN\"\naccount = \"SELECT password, disabled FROM u WHERE name = :local\"\n"})
	if _, err := try(t, n, ops.UserShow, admin.Name{Name: "sqloff@example.org"}); err != nil {
		t.Fatalf("the source is not in use after it was set: %v", err)
	}

	text := strings.NewReplacer("@", "@example.org", "HASH", sha).Replace("email,password,active,note\n" +
		"kept@,****,1\nbusy@,HASH,0\noff@,HASH,1\nnone@,NULL,1\nnone@,NULL,1\ngone@,,0\nlocked@,HASH,0\nsql@,****,1\nsqloff@,HASH,1\nodd@,{PLAIN}NULL,1\n")
	file, err := userfile.Read(strings.NewReader(text), userfile.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []admin.ImportResult{{Added: 4, Updated: 2, Same: 4, NoPassword: 2, Disabled: 3}, {Same: 10}} {
		want.Errors, want.StillEnabled, want.IgnoredColumns = []string{}, []string{"busy@example.org"}, []string{"note"}
		got, err := file.SendWith(t.Context(), n.control.ImportUsers, nil)
		if d := cmp.Diff(want, got); d != "" || err != nil {
			t.Errorf("%v (-want +got):\n%s", err, d)
		}
	}
	// An older covey command marks every value as cleartext.
	res := call(t, n, ops.UserImport, admin.ImportRequest{First: 1, Lines: []string{
		"kept@example.org {PLAIN}****", "kept@example.org NULL", "kept@example.org:" + strings.TrimPrefix(old, "{PLAIN-MD5}"),
	}})
	if res.Failed != 3 {
		t.Errorf("false passwords: %+v, want 3 rejected", res)
	}
	type state struct {
		hash     string
		disabled bool
	}
	for name, want := range map[string]state{
		"kept": {old, false}, "busy": {old, false}, "off": {sha, true}, "none": {"", false}, "gone": {"", true}, "locked": {sha, true},
		"sql": {old, false}, "sqloff": {sha, true}, "star": {"", false},
	} {
		c, err := n.engine.directory.Credentials(t.Context(), directorytest.Address(t, name+"@example.org"))
		if got := (state{c.Hash, c.Disabled}); got != want || err != nil {
			t.Errorf("%s: %+v, %v; want %+v", name, got, err, want)
		}
	}
}
