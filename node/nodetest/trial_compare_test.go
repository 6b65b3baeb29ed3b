package nodetest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
)

// A trialControl is a sample, with the answers of a run without damage.
type trialControl struct {
	*sampleCluster
	answers map[answerKey][]string
}

type answerKey struct{ phase, request string }

func newTrialControl(t *testing.T, nodes int) *trialControl {
	c := &trialControl{newSampleCluster(t, nodes), make(map[answerKey][]string)}
	simtime.Test(t, func(t *testing.T) { runTrial(t, c, trialPlan{}) })
	// A request that is always rejected would test nothing.
	for key, answer := range c.answers {
		want := slices.ContainsFunc([]string{"nobody@", blockedSender, disabledUser}, func(s string) bool { return strings.Contains(key.request, s) })
		if got := strings.Contains(fmt.Sprint(answer), rejectedPrefix); got != want {
			t.Fatalf("%v: got %q without any damage", key, answer)
		}
	}
	return c
}

const rejectedPrefix = "rejected with "

// The phases that read.
const (
	beforeWrites = "before writes"
	afterWrites  = "after writes"
	afterRestore = "restored backup"
)

// A trialPhase is a point at which a trial is compared with its control.
type trialPhase struct {
	name    string
	through []*Node // each is tried if the previous one fails

	// partial is set if a write has failed, or a backup has reported a loss. Messages may then be
	// missing, but those that are there must be right.
	partial bool
}

// compare sends requests, and reports whether all of them got an answer.
func (tr *trial) compare(phase trialPhase, requests []trialRequest) (answered bool) {
	answered = true
	for _, r := range requests {
		if !tr.tryNodes(phase.name+", "+r.name, phase.through, func(n *Node) error { return tr.compareAnswer(phase, r, n) }) {
			answered = false
		}
	}
	return answered
}

// tryNodes retries until one of the nodes succeeds, or records an outage.
func (tr *trial) tryNodes(what string, nodes []*Node, try func(*Node) error) bool {
	timeout := handoverTimeout
	if tr.outage {
		timeout = 0
	}
	err := retryFor(timeout, func() (all error) {
		for _, n := range nodes {
			err := try(n)
			if err == nil {
				return nil
			}
			all = errors.Join(all, fmt.Errorf("node %d: %w", n.number, err))
		}
		return all
	})
	if err != nil && !tr.outage {
		tr.outage = true
		tr.record(outcomeOutage, "%s: %q", what, err)
	}
	return err == nil
}

var validityItem = regexp.MustCompile(`UIDVALIDITY \d+`)

// compareAnswer returns only temporary errors.
func (tr *trial) compareAnswer(phase trialPhase, r trialRequest, n *Node) error {
	got, reply := r.send(n)
	temporary := reply
	if code := rejection(reply); code != "" {
		got = append(got, rejectedPrefix+code)
		temporary = nil
	}
	outcome := outcomeWrong
	if phase.name == afterRestore {
		outcome = outcomeSpread
		for i := range got {
			got[i] = validityItem.ReplaceAllString(got[i], "") // a restore renews it
		}
	}
	key := answerKey{phase.name, r.name}
	if len(tr.victims) == 0 {
		tr.control.answers[key] = got
		return temporary
	}

	want := tr.control.answers[key]
	extra, missing := linesNotIn(got, want), linesNotIn(want, got)
	wrong := !slices.Equal(got, want)
	if phase.partial {
		extra = linesNotIn(extra, tr.control.answers[answerKey{beforeWrites, r.name}])
		extra = slices.DeleteFunc(extra, func(line string) bool { return !strings.HasPrefix(line, "FETCH") })
	}
	if phase.partial || temporary != nil {
		wrong = len(extra) > 0
	}
	if wrong {
		tr.record(outcome, "%s, %s on node %d, error %v: %d wrong lines: %.500s; %d missing: %.500s",
			phase.name, r.name, n.number, reply, len(extra), fmt.Sprintf("%q", extra), len(missing), fmt.Sprintf("%q", missing))
	}
	return temporary
}

func linesNotIn(lines, other []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(other, line) })
}

// createBackupDecoder restores a backup on real time. The first restore creates a decoder for the whole
// process, whose channel would otherwise belong to the simulated time of one test.
func createBackupDecoder(t *testing.T) {
	n := Started(t, 1, Options{Shards: 1, Configure: smallLogSegments}).nodes[0]
	defer n.Kill()
	restoredNode(t, backUpNode(t, n)).Kill()
}

// compareBackup backs up the cluster, restores it as another one, and reads that.
func (tr *trial) compareBackup(through []*Node) {
	var run *backup.Reader
	complete := tr.tryNodes("backup", through, func(n *Node) error {
		result, reader, err := newBackup(tr.t, n)()
		if err != nil {
			return err
		}
		run = reader
		if len(result.Lost) > 0 || result.Unreadable > 0 {
			return fmt.Errorf("the backup is incomplete: %+v", result)
		}
		return nil
	})
	if run == nil {
		return
	}
	n := New(tr.t, Options{Shards: sampleShards}).Node()
	n.Config.Cluster.SecretFile = "" // the backup has the secret
	n.Config.Listen.HTTP = []string{n.cluster.address()}
	if _, err := node.Restore(tr.t.Context(), run, node.RestoreOptions{Data: n.Config.Node.Data, Limits: n.Config.Limits}); err != nil {
		tr.record(outcomeSpread, "restore: %v", err)
		return
	}
	n.Start()
	defer n.Kill()
	if !tr.compare(trialPhase{name: afterRestore, through: []*Node{n}, partial: !complete}, tr.control.reads()) {
		tr.record(outcomeSpread, "the restored node fails requests")
	}
}
