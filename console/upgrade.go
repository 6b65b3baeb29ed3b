package console

import (
	"fmt"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (v *request) finalizeUpgrade() error {
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Finalize the upgrade?", Button: "Finalize upgrade", Cancel: "/cluster", Effects: []string{
			"The features and storage formats of the new version are turned on. No node restarts.",
			"No node can go back to the previous version afterwards. The only way back is then to restore an earlier backup.",
		}})
	}
	result, err := call(v, ops.ClusterFinalize, admin.Empty{})
	if err != nil {
		return err
	}
	return v.done("/cluster", fmt.Sprintf("The upgrade is finalized. The cluster is at level %d.", result.Level))
}
