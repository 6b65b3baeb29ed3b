package node

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestNewPatternsAreRejected(t *testing.T) {
	t.Parallel()
	n, _ := withConsole(t)
	removed := directorytest.Add(t, n.engine.directory, "gone@example.org", "")
	call(t, n, ops.UserRemove, admin.Name{Name: "gone@example.org"})
	for _, local := range []string{"sales-*", "*.ann", "shop%", "/^a.*/", "/ann/", "^ann", "room?", "a.+", `"u[0-9]"`, `"(a|b)"`} {
		address := local + "@example.org"
		rejected := func(_ any, err error) {
			t.Helper()
			if !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), "+detail") {
				t.Errorf("%s: got %v, want advice", address, err)
			}
		}
		rejected(try(t, n, ops.AliasAdd, admin.Alias{Address: address, Targets: []string{bobAddr}}))
		rejected(try(t, n, ops.UserAdd, admin.UserRequest{Address: address, NoPassword: true}))
		rejected(try(t, n, ops.UserInvite, admin.InviteRequest{Address: address}))
		rejected(try(t, n, ops.UserRename, admin.RenameRequest{Address: bobAddr, To: address}))
		rejected(try(t, n, ops.UserRevive, admin.ReviveRequest{ID: removed.ID, Address: address}))
		rejected(try(t, n, ops.RestoreAccount, admin.RestoreAccountRequest{Address: address}))
	}
	var lines []string
	for _, local := range []string{"info-*", "o'brien", "r&d", "a/b", "a_b", "a=b", "pc$", "c++"} {
		lines = append(lines, local+"@example.org:"+cheapPassword)
	}
	if got := call(t, n, ops.UserImport, admin.ImportRequest{Lines: lines}); got.Failed != 1 || !strings.Contains(got.Errors[0], "info-*") {
		t.Errorf("import: %+v", got)
	}
}

func TestStoredPatternsKeepWorking(t *testing.T) {
	t.Parallel()
	n, _ := withConsole(t)
	const alias, account, restored = "sales-*@example.org", "info-*@example.org", "shop%@example.org"
	a := directorytest.Add(t, n.engine.directory, account, "")
	directorytest.Alias(t, n.engine.directory, alias, bobAddr)
	call(t, n, ops.AliasSet, admin.Alias{Address: alias, Targets: []string{account}})
	if got := call(t, n, ops.UserImport, admin.ImportRequest{Lines: []string{account + ":" + cheapPassword}}); got.Updated != 1 {
		t.Errorf("import: %+v", got)
	}
	call(t, n, ops.UserRemove, admin.Name{Name: account})
	call(t, n, ops.UserRevive, admin.ReviveRequest{ID: a.ID, Address: account})
	dumped := directory.DumpedAccount{ID: 99, Address: directory.DumpedAddress(directorytest.Address(t, restored)), Created: a.Created}
	call(t, n, ops.RestoreAccount, admin.RestoreAccountRequest{Account: dumped, Address: restored})
	if got := call(t, n, ops.DanglingList, admin.Empty{}).Patterns; !slices.Equal(got, []string{alias, account, restored}) {
		t.Errorf("the doctor gets %q", got)
	}
}
