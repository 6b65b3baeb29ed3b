package upgrade

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
)

// holdsText is the directory text with the holds, as words of the form NODE=LEVEL. The previous version
// must be able to store it, and leaves texts with this prefix out of backups.
const holdsText = "setup.finalize"

// holds maps each manual node to the level that it supports. A hold ends when the cluster reaches that
// level, or when the node withdraws it (see Mode). It outlasts the node's removal, so that a takeover
// from the only manual node does not finalize the upgrade.
type holds map[covey.NodeID]uint32

// parseHolds returns the holds that are in effect at a cluster level. It skips words of any other form.
func parseHolds(text string, current uint32) holds {
	h := make(holds)
	for word := range strings.FieldsSeq(text) {
		node, number, _ := strings.Cut(word, "=")
		id, idErr := covey.ParseNodeID(node)
		level, levelErr := strconv.ParseUint(number, 10, 32)
		if idErr == nil && levelErr == nil && uint32(level) > current {
			h[id] = uint32(level)
		}
	}
	return h
}

func (h holds) nodes() []covey.NodeID { return slices.Sorted(maps.Keys(h)) }

// String is the inverse of parseHolds.
func (h holds) String() string {
	var words []string
	for _, id := range h.nodes() {
		words = append(words, fmt.Sprintf("%s=%d", id, h[id]))
	}
	return strings.Join(words, " ")
}
