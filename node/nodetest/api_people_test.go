package nodetest

import (
	"slices"
	"strings"
	"testing"
)

func TestAPIFindsAndChangesPeople(t *testing.T) {
	takesLong(t)
	c, op := startAPI(t, 3)
	for _, local := range []string{"u1", "u2", "u3"} {
		op.want(200, "PATCH /accounts/"+local+"@example.org", `{"profile":{"name":"Zoë Müller"}}`)
	}
	if got := op.list("/accounts?search=MULLER+zo&", 1, "address"); !slices.Equal(got, []string{"u1@example.org", "u2@example.org", "u3@example.org"}) {
		t.Errorf("the search finds %v", got)
	}
	op.want(422, "GET /accounts?search=zoe&prefix=u", "")
	if r := op.want(200, "GET /accounts?details=true", "", "Zoë"); strings.Contains(r.text, "last_login_at") {
		t.Errorf("nobody has logged in, but the list is %s", r.text)
	}

	other := c.Nodes()[2]
	conn, err := other.Maildrop("u1@example.org")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c.WaitFor("the login at another node is shown", func() bool {
		return strings.Contains(op.want(200, "GET /accounts?search=u1", "").text, "last_login_at")
	})

	op.want(200, "POST /accounts/bulk", `{"action":"disable","addresses":["nobody@example.org","u2@example.org"]}`,
		`"failed":1`, `{"address":"u2@example.org","ok":true}`)
	op.want(200, "GET /accounts/u2@example.org", "", `"disabled":true`)
	op.want(422, "POST /accounts/bulk", `{"action":"quota","addresses":["u2@example.org"]}`)

	op.want(422, "POST /domains", `{"name":"b.example","alias_of":"unknown.example"}`)
	op.want(201, "POST /domains", `{"name":"b.example","alias_of":"example.org"}`)
	op.want(200, "GET /domains/b.example", "", `"alias_of":"example.org"`)

	other.Kill()
	op.want(200, "GET /accounts?search=u1", "", "u1@example.org", `"incomplete":true`)
}
