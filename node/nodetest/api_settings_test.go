package nodetest

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestAPISettings(t *testing.T) {
	_, op := startAPI(t, 1)
	op.want(200, "GET /settings", "", `"quota_bytes":0`, `"shards":2`, `"mta_sts":"testing"`, `"client_hostname":""`, `"admin_two_factor":false`)
	op.want(200, "PATCH /settings", `{"quota_bytes":5000,"shards":3,"junk_filing":false,"keep_deleted_seconds":2592000,"time_zone":null}`,
		`"quota_bytes":5000`, `"junk_filing":false`, `"keep_deleted_seconds":2592000`)
	op.want(200, "GET /audit?operation=cluster.set", "", "2592000")
	before := op.want(200, "GET /settings", "", `"shards":3`).text
	for _, body := range []string{
		`{"shards":4,"replicas":2}`, `{"shards":2,"time_zone":"Asia/Tokyo"}`, `{"quota":1}`, `{"quota_bytes":-1}`, `{"replicas":"3"}`, `{"replicas":1e30}`, `[]`,
	} {
		op.want(422, "PATCH /settings", body)
	}
	op.want(409, "PATCH /settings", `{"keep_deleted_seconds":0,"replicas":1}`, "covey cluster set --keep-deleted")
	readOnly := newAPIClient(t, op.n, admin.ReadOnly)
	readOnly.want(403, "PATCH /settings", `{"replicas":1}`)
	readOnly.want(200, "GET /settings", "", before)
	MustRun(t, op.n, ops.ClusterSet, admin.Settings{KeepDeleted: new(int64(0))})

	const account = "PATCH /accounts/u1@example.org"
	op.want(200, account, `{"migrating":true,"Disabled":true,"quota_bytes":7000}`, `"migrating":true`, `"disabled":true`, `"quota_bytes":7000`)
	op.want(200, account, `{"migrating":false,"no_filters":true,"no_app_passwords":true,"no_second_factor":true}`, `"migrating":false`, `"disabled":true`)
	op.want(200, "GET /audit?operation=user.set", "", `"no_filters":"true"`, `"no_app_passwords":"true"`, `"no_second_factor":"true"`)
	op.want(422, account, `{"quota_bytes":-1}`)
	op.want(422, account, `{"all":{}}`)
}
