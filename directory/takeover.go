package directory

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// takeoversText lists the recorded takeovers as JSON, oldest first. The log positions of a large
// cluster exceed MaxText, so they are split over the texts that takeoverPart names.
const takeoversText = "standby.takeovers"

// maxTakeovers is how many takeovers are remembered.
const maxTakeovers = 3

// maxSeenStarts is how many starts fit in one text.
const maxSeenStarts = 1000

// A Takeover records that a cluster was recovered without some of its nodes.
type Takeover struct {
	Former covey.ClusterID `json:"former"` // the cluster ID that the excluded nodes still have
	Main   covey.NodeID    `json:"main"`   // the excluded node that may be its own majority, or 0
	Time   time.Time       `json:"time"`

	Survivors []covey.NodeID `json:"survivors,omitempty"` // nil in records of older versions

	// NextAccount is the first account ID that both sides may have assigned. RecordTakeover sets it.
	NextAccount covey.AccountID `json:"next_account"`

	// Ends is indexed by shard ID, and includes the directory. Use End to read it.
	Ends []LogEnd `json:"-"`

	// Seen lists the starts that the survivors had seen, including their own. If there are many, only
	// the latest of each node are stored.
	Seen []NodeStart `json:"-"`
}

// A NodeStart identifies one start of a node. A disk that was rolled back repeats Boot, but not Nonce.
type NodeStart struct {
	Node  covey.NodeID `json:"node"`
	Boot  uint64       `json:"boot"`
	Nonce uint64       `json:"nonce"`
}

// A LogEnd is the last entry of the log from which a shard continued. Index 0 means that no copy
// survived.
type LogEnd struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Sum   uint32 `json:"sum,omitempty"` // replica.EntrySum, or 0 if it is unknown
}

// End returns where a shard's log ended. It is zero for a shard that the survivors did not know.
func (t Takeover) End(id covey.ShardID) LogEnd {
	if int(id) >= len(t.Ends) {
		return LogEnd{}
	}
	return t.Ends[id]
}

func takeoverPart(former covey.ClusterID, n int) string {
	return fmt.Sprintf("standby.ends.%s.%d", former, n)
}

func seenText(former covey.ClusterID) string { return "standby.seen." + former.String() }

// takeovers returns the recorded takeovers without their Ends and Seen.
func (s *Service) takeovers() (list []Takeover) {
	if json.Unmarshal([]byte(s.Text(takeoversText)), &list) != nil { // there are none
		return nil
	}
	return list
}

// Survivors returns the nodes that took part in the recovery that ended the cluster with the given ID,
// or nil if they are unknown.
func (s *Service) Survivors(former covey.ClusterID) []covey.NodeID {
	for _, t := range s.takeovers() {
		if t.Former == former {
			return t.Survivors
		}
	}
	return nil
}

// Takeover returns the takeover that ended the cluster with the given ID, if it is among the last few.
func (s *Service) Takeover(former covey.ClusterID) (Takeover, bool) {
	list := s.takeovers()
	i := slices.IndexFunc(list, func(t Takeover) bool { return t.Former == former })
	if i < 0 {
		return Takeover{}, false
	}
	t := list[i]
	var text strings.Builder
	for n := 0; s.Text(takeoverPart(former, n)) != ""; n++ {
		text.WriteString(s.Text(takeoverPart(former, n)))
	}
	var ends [][3]uint64                                     // older versions write two numbers, and ignore the third
	if json.Unmarshal([]byte(text.String()), &ends) != nil { // it is being forgotten
		return Takeover{}, false
	}
	for _, e := range ends {
		t.Ends = append(t.Ends, LogEnd{Index: e[0], Term: e[1], Sum: uint32(e[2])})
	}
	var seen [][3]uint64
	_ = json.Unmarshal([]byte(s.Text(seenText(former))), &seen) // there may be none
	for _, e := range seen {
		t.Seen = append(t.Seen, NodeStart{Node: covey.NodeID(e[0]), Boot: e[1], Nonce: e[2]})
	}
	return t, true
}

// RecordTakeover stores a takeover, and forgets the oldest ones. It takes several commands, so the
// caller must repeat it after an interruption, and calls must not overlap.
func (s *Service) RecordTakeover(ctx context.Context, t Takeover) error {
	list := slices.DeleteFunc(s.takeovers(), func(old Takeover) bool { return old.Former == t.Former })
	for ; len(list) >= maxTakeovers; list = list[1:] {
		if err := s.setTakeoverParts(ctx, list[0].Former, nil); err != nil {
			return err
		}
		if err := s.setSeen(ctx, list[0].Former, nil); err != nil {
			return err
		}
	}
	if err := s.setSeen(ctx, t.Former, t.Seen); err != nil {
		return err
	}
	ends := make([][3]uint64, len(t.Ends))
	for id, e := range t.Ends {
		ends[id] = [3]uint64{e.Index, e.Term, uint64(e.Sum)}
	}
	text, _ := json.Marshal(ends) // numbers cannot fail
	if err := s.setTakeoverParts(ctx, t.Former, text); err != nil {
		return err
	}
	t.NextAccount = s.NextAccountID()
	text, err := json.Marshal(append(list, t))
	if err != nil {
		return err
	}
	return s.SetText(ctx, takeoversText, string(text))
}

// setSeen replaces the starts of a takeover. They are stored oldest first.
func (s *Service) setSeen(ctx context.Context, former covey.ClusterID, seen []NodeStart) error {
	if len(seen) == 0 {
		return s.SetText(ctx, seenText(former), "")
	}
	latest := make(map[covey.NodeID]uint64)
	for _, start := range seen {
		latest[start.Node] = max(latest[start.Node], start.Boot)
	}
	seen = slices.SortedStableFunc(slices.Values(seen), func(a, b NodeStart) int {
		return cmp.Compare(latest[b.Node]-b.Boot, latest[a.Node]-a.Boot)
	})
	var list [][3]uint64
	for _, start := range seen[max(0, len(seen)-maxSeenStarts):] {
		list = append(list, [3]uint64{uint64(start.Node), start.Boot, start.Nonce})
	}
	text, _ := json.Marshal(list) // numbers cannot fail
	return s.SetText(ctx, seenText(former), string(text))
}

// setTakeoverParts replaces the log positions of a takeover. It deletes from the last part and writes
// from the first, so that an interruption leaves no gap that would hide a part.
func (s *Service) setTakeoverParts(ctx context.Context, former covey.ClusterID, text []byte) error {
	n := 0
	for s.Text(takeoverPart(former, n)) != "" {
		n++
	}
	for ; n > 0; n-- {
		if err := s.SetText(ctx, takeoverPart(former, n-1), ""); err != nil {
			return err
		}
	}
	for part := range slices.Chunk(text, MaxText) {
		if err := s.SetText(ctx, takeoverPart(former, n), string(part)); err != nil {
			return err
		}
		n++
	}
	return nil
}
