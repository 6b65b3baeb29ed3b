package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

var errContentsDiffer = errors.New("the contents of the replicas differ")

// compareContents runs covey check --cluster --contents on a host; see checkComparisons. It retries while
// replicas are catching up, but never after a difference, which a later change could hide.
func compareContents(h *host, replicas int, old []string) (err error) {
	for end := time.Now().Add(compareTimeout); time.Now().Before(end); <-time.After(200 * time.Millisecond) {
		out, exit := h.operate("check", "--cluster", "--contents", "--json")
		var list []admin.Comparison
		malformed := jsonIn(out).Decode(&list)
		err = errors.Join(exit, malformed, checkComparisons(list, replicas, old))
		if err == nil || errors.Is(err, errContentsDiffer) {
			break
		}
	}
	return err
}

// checkComparisons returns an error unless every shard has at least the given number of replicas, those
// on the nodes in old are reported as not compared, and all others have the same digest.
func checkComparisons(list []admin.Comparison, replicas int, old []string) error {
	if len(list) < 2 { // the count includes the directory
		return errors.New("no shards were compared")
	}
	var errs []error
	for _, s := range list {
		if len(s.Replicas) < replicas {
			errs = append(errs, fmt.Errorf("shard %d has %d replicas, want %d", s.Shard, len(s.Replicas), replicas))
		}
		digests := make(map[string]bool)
		for _, r := range s.Replicas {
			compared := r.State != admin.ContentsNotCompared
			isOld := slices.Contains(old, r.Node)
			// The only upgraded node has nothing to be compared with.
			alone := len(old) > 0 && len(old) == len(s.Replicas)-1
			if compared != (!isOld && !alone) {
				errs = append(errs, fmt.Errorf("shard %d on node %s is reported as %q: %s", s.Shard, r.Node, r.State, r.Error))
			}
			if compared {
				digests[r.Hash] = true
			}
		}
		if s.Differ || len(digests) > 1 {
			errs = append(errs, fmt.Errorf("shard %d at index %d: %w: %+v", s.Shard, s.Index, errContentsDiffer, s.Replicas))
		}
	}
	return errors.Join(errs...)
}

var jsonStart = regexp.MustCompile(`(?ms)^[{\[].*`)

// jsonIn returns a decoder for a command's output, which also has its progress and error messages.
func jsonIn(out string) *json.Decoder {
	return json.NewDecoder(strings.NewReader(jsonStart.FindString(out)))
}
