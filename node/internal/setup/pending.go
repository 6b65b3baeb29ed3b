package setup

import (
	"context"
	"encoding/json"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// pendingText is the directory text that exists from the founding until the first set-up has finished.
const pendingText = "setup.pending"

// pending is the content of pendingText.
type pending struct {
	Cluster    string       `json:"cluster"`               // a restored or recovered cluster has another ID, and ignores the text
	Node       covey.NodeID `json:"node"`                  // the only node that applies its file
	BackupOnly bool         `json:"backup_only,omitempty"` // all tables except [backup] have been applied
	Error      string       `json:"error,omitempty"`
}

// MarkPending records that a cluster is new, and that a node is to apply its set-up file. Only the founder
// may call it, before the founding is complete.
func MarkPending(ctx context.Context, d *directory.Service, founder covey.NodeID) error {
	return storePending(ctx, d, pending{Node: founder})
}

func storePending(ctx context.Context, d *directory.Service, state pending) error {
	id, _ := d.Cluster()
	state.Cluster = id.String()
	text, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return d.SetText(ctx, pendingText, string(text))
}

func loadPending(d *directory.Service) (state pending, ok bool) {
	id, _ := d.Cluster()
	err := json.Unmarshal([]byte(d.Text(pendingText)), &state)
	return state, err == nil && state.Cluster == id.String()
}

func clearPending(ctx context.Context, d *directory.Service) error {
	return d.SetText(ctx, pendingText, "")
}
