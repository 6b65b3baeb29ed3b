package node

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestPasswordPolicyInTheConsole(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	create := func(password string) *consoleUser {
		return u.post("/accounts/new", "address", "m@example.org", "name", "Maya Lindqvist", "password", password)
	}
	u.logIn("alice").get("/accounts/new").expect(200, "At least 8 characters")
	create("a").expect(422, "The password is too short: use at least 8 characters.", `value="Maya Lindqvist"`)
	create("Lindqvist1").expect(422, "too similar", "!Lindqvist1")
	create("a green tandem").expect(200, "was created")

	const reset = "/accounts/password?address=m@example.org"
	u.post(reset, "password", "Lindqvist1").expect(422, "too similar")
	u.post(reset, "password", "sunshine1").expect(422, "too common")
	call(t, n, ops.ClusterSet, admin.Settings{MinPasswordLength: new(40)})
	u.post(reset, "password", "a green tandem").expect(422, "at least 40 characters")
	if u.post(reset).expect(200, "Give the user this password"); !regexp.MustCompile(`(\w{4}-){8}\w{4}`).MatchString(u.body) {
		t.Errorf("the generated password is too short:\n%s", u.body)
	}
	const list = "Email,Password\nnew@example.org,sunshine1\n"
	u.previewImport(list).expect(200, "1 account will be created")
	call(t, n, ops.ClusterSet, admin.Settings{StrictPasswords: new(true)})
	u.previewImport(list).expect(200, "1 line will be skipped", "The password is too short")
	newConsoleUser(t, n).logIn("alice").expect(200, "Log out") // with a password of six characters
}

func TestStrictPasswordPolicy(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onlySMTP(config(t.TempDir())))
	weak := admin.UserRequest{Address: aliceAddr, Password: new("a")}
	call(t, n, ops.UserSet, weak)
	if r := call(t, n, ops.UserImport, admin.ImportRequest{Lines: []string{"lax@example.org a"}}); r.Added != 1 {
		t.Errorf("the import is strict by default: %+v", r)
	}
	for _, length := range []int{0, 7, 65} {
		if _, err := try(t, n, ops.ClusterSet, admin.Settings{MinPasswordLength: &length}); !errors.Is(err, covey.Invalid) {
			t.Errorf("a minimum of %d: %v", length, err)
		}
	}

	call(t, n, ops.ClusterSet, admin.Settings{StrictPasswords: new(true)})
	for op, r := range map[ops.Op[admin.UserRequest, admin.User]]admin.UserRequest{
		ops.UserSet: weak, ops.UserAdd: {Address: "new@example.org", Hash: new("{PLAIN}a")},
	} {
		if _, err := try(t, n, op, r); !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), "too short") {
			t.Errorf("%s: %v", op, err)
		}
	}
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "sso@example.org", NoPassword: true})
	r := call(t, n, ops.UserImport, admin.ImportRequest{
		First:      1,
		Lines:      []string{"a@example.org {PLAIN}iloveyou", "b@example.org {PLAIN}Lindqvist", "c@example.org " + cheapPassword, "d@example.org {PLAIN}a green tandem", "e@example.org"},
		Names:      []string{"", "Maya Lindqvist", "", "", ""},
		NoPassword: []bool{false, false, false, false, true},
	})
	if r.Added != 3 || len(r.Errors) != 2 || !strings.Contains(r.Errors[0], "line 1: the password is too common") || !strings.Contains(r.Errors[1], "too similar") {
		t.Errorf("the strict import: %+v", r)
	}
}
