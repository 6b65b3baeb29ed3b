package directory

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"
)

// restoredText holds the ancestors that a cluster had when it was restored, as JSON.
const restoredText = "recovery.restored"

// maxRestoredAncestors keeps restoredText small however often a cluster is restored.
const maxRestoredAncestors = 32

// An Ancestor is a cluster from which this one was restored or recovered, directly or not.
type Ancestor struct {
	Cluster string    `json:"cluster"`
	Left    time.Time `json:"left"` // when that happened; for a recovery, the start of the current era

	// Recovered is true if a takeover or a recovery replaced the ancestor, and false if one of its
	// backups was restored, which may have been a rehearsal. Earlier versions leave it nil.
	Recovered *bool `json:"recovered,omitempty"`
}

// Ancestors returns the cluster's ancestors, latest first.
func (s *Service) Ancestors() []Ancestor { return ancestors(s.Text) }

func ancestors(text func(name string) string) (list []Ancestor) {
	millis, _ := strconv.ParseInt(text(eraSinceText), 10, 64) // every recovery sets it
	for _, id := range slices.Backward(strings.Fields(text(formerText))) {
		list = append(list, Ancestor{Cluster: id, Left: time.UnixMilli(millis).UTC(), Recovered: new(true)})
	}
	var restored []Ancestor
	_ = json.Unmarshal([]byte(text(restoredText)), &restored) // empty unless the cluster was restored
	return append(list, restored...)
}

// SetRestoredFrom records that the cluster is being restored from the dump with the given head.
func (s *Service) SetRestoredFrom(ctx context.Context, head *DumpHead) error {
	parent := Ancestor{Cluster: head.Cluster, Left: s.now().UTC(), Recovered: new(false)}
	list := append([]Ancestor{parent}, head.Ancestors...)
	text, err := json.Marshal(list[:min(len(list), maxRestoredAncestors)])
	if err != nil {
		return err
	}
	return s.SetText(ctx, restoredText, string(text))
}
