package contents

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/node/admin"
)

// judge compares the digests of a shard's replicas. A replica is "ok" only if it matches another one
// and is in the majority of those compared.
func judge(id covey.ShardID, answers []answer, hostnames map[covey.NodeID]string) admin.Comparison {
	var digests []inspect.Digest
	for _, a := range answers {
		if a.err == nil {
			digests = append(digests, a.digest)
		}
	}
	compared := largestGroup(digests, func(a, b inspect.Digest) bool { return a.Version == b.Version && a.Index == b.Index })
	agreeing := largestGroup(compared, func(a, b inspect.Digest) bool { return differences(a, b) == "" })

	c := admin.Comparison{Shard: id, Differ: len(agreeing) < len(compared), Replicas: []admin.ComparedReplica{}}
	c.NoMajority = c.Differ && 2*len(agreeing) <= len(compared)
	reference := agreeing
	if c.NoMajority {
		reference = compared
	}
	if len(compared) > 0 {
		c.Index = compared[0].Index
	}
	for _, a := range answers {
		r := admin.ComparedReplica{Node: a.node.String(), Hostname: hostnames[a.node], State: admin.ContentsNotCompared}
		if a.err == nil {
			r.Hash = a.digest.Sum()
		}
		switch {
		case a.err != nil:
			r.Error = a.err.Error()
			r.Skipped = errors.Is(a.err, errOldVersion) || errors.Is(a.err, feature.ErrUpgrading)
		case a.digest.Version != compared[0].Version:
			r.Error = fmt.Sprintf("the node computes digest version %d, not %d", a.digest.Version, compared[0].Version)
			r.Skipped = true
		case a.digest.Index != c.Index:
			r.Error = fmt.Sprintf("the replica was copied at index %d", a.digest.Index)
		case len(answers) == 1:
			r.State = admin.ContentsOnlyReplica
		case len(compared) == 1:
			r.Error = "no other replica has a digest to compare with"
			r.Skipped = true
		default:
			r.DiffersIn = differences(a.digest, reference...)
			r.Differs = r.DiffersIn != ""
			r.State = admin.ContentsOK
			if r.Differs {
				r.State = admin.ContentsDiffer
			}
		}
		c.Replicas = append(c.Replicas, r)
	}
	return c
}

// largestGroup returns the largest group of equivalent digests, or the first of several.
func largestGroup(list []inspect.Digest, equivalent func(a, b inspect.Digest) bool) (largest []inspect.Digest) {
	for _, a := range list {
		group := slices.DeleteFunc(slices.Clone(list), func(b inspect.Digest) bool { return !equivalent(a, b) })
		if len(group) > len(largest) {
			largest = group
		}
	}
	return largest
}

// differences names the parts in which d differs from any of the others.
func differences(d inspect.Digest, others ...inspect.Digest) string {
	names := map[string]bool{}
	for _, other := range others {
		if d.History != other.History {
			names["command history"] = true
		}
		for _, parts := range []map[string]string{d.Parts, other.Parts} {
			for name := range parts {
				if d.Parts[name] != other.Parts[name] {
					names[name] = true
				}
			}
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(names)), ", ")
}
