package control

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/admin"
)

func TestLoggableNameHidesNestedValues(t *testing.T) {
	nested := map[string]string{"name": "secret"}
	got := auditFields(nil, map[string]any{"name": nested, "targets": []any{"a", nested}, "domains": []string{"a"}, "limit": 1})
	want := map[string]string{"name": "(not logged)", "targets": "(not logged)", "domains": `["a"]`, "limit": "1"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestForwardingIsLogged(t *testing.T) {
	got := auditFields(nil, admin.UserRequest{Forward: &admin.Forwarding{To: &[]string{"a@b.test"}, KeepCopy: new(false)}})
	if want := `{"to":["a@b.test"],"keep_copy":false}`; got["forward"] != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
