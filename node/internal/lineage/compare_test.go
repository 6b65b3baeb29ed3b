package lineage

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
)

const shard = covey.ShardID(1)

func start(boot uint64, p Position) Start {
	return Start{Mark: Mark{Boot: boot, Nonce: 7}, Logs: map[covey.ShardID]Position{shard: p}}
}

func TestExamine(t *testing.T) {
	t.Parallel()
	// The node led term 3, restarted with 20 entries, and now has 30 in term 4.
	sole := []Start{start(5, Position{Last: 10, Term: 2, Sole: true}), start(6, Position{Last: 20, Term: 3, Sole: true})}
	follower := []Start{start(5, Position{Last: 10, Term: 2}), start(6, Position{Last: 20, Term: 3})}
	accepted := slices.Clone(sole)
	accepted[1].Accepted = true
	leading := Position{Last: 30, Commit: 30, Term: 4, Sole: true}
	following := Position{Last: 30, Commit: 25, Term: 4}
	first := []Mark{sole[0].Mark}
	other := []Mark{sole[0].Mark, {Boot: 6, Nonce: 8}}
	stamp := covey.DiskStamp{Count: 4, Mark: 1}

	type result struct{ lost, differs, forked bool }
	for name, c := range map[string]struct {
		starts []Start
		log    localLog
		seen   []Mark
		stamp  covey.DiskStamp
		tip    tip
		want   result
	}{
		"ordinary restart":               {starts: sole, log: localLog{Position: leading}, seen: first, tip: tip{Index: 20, Term: 3}},
		"entries through a third node":   {starts: sole, log: localLog{Position: leading}, seen: first, tip: tip{Index: 25, Term: 4}},
		"first contact":                  {starts: sole, log: localLog{Position: leading}, tip: tip{Index: 25, Term: 4}},
		"away for very many starts":      {starts: sole, log: localLog{Position: leading}, seen: []Mark{{Boot: 4}}, tip: tip{Index: 5, Term: 1}},
		"follower is behind":             {starts: follower, log: localLog{Position: following}, seen: first, tip: tip{Index: 40, Term: 3}},
		"follower has a stale tail":      {starts: follower, log: localLog{Position: following, termAtTip: 3}, tip: tip{Index: 26, Term: 4}},
		"deposed leader":                 {starts: follower, log: localLog{Position: following}, tip: tip{Index: 20, Term: 3, Acked: 31, AckedTerm: 3}},
		"switch during the check":        {log: localLog{Position: leading, confIndex: 26}, tip: tip{Index: 25, Term: 3, Sole: true}},
		"entries came back in a restore": {starts: accepted, log: localLog{Position: leading}, seen: first, tip: tip{Index: 21, Term: 3}},
		"has all that it confirmed":      {log: localLog{Position: following}, tip: tip{Index: 20, Term: 3, Acked: 30, AckedTerm: 4, Appointed: 30}},
		"own checksum is unknown":        {log: localLog{Position: following}, tip: tip{Index: 20, Term: 3, Sum: 2}},
		"other checksum is unknown":      {log: localLog{Position: following, sumAtTip: 1}, tip: tip{Index: 20, Term: 3}},

		"sole voter has another term":   {log: localLog{Position: Position{Last: 30, Sole: true}, termAtTip: 3}, tip: tip{Index: 25, Term: 4}, want: result{differs: true, forked: true}},
		"its standby has another term":  {log: localLog{Position: following, termAtTip: 3}, tip: tip{Index: 25, Term: 4, Sole: true}, want: result{differs: true, forked: true}},
		"wrote nothing since its start": {starts: sole, log: localLog{Position: Position{Last: 20}}, seen: first, tip: tip{Index: 21, Term: 3}, want: result{differs: true}},
		"lost start":                    {starts: follower, seen: other, want: result{lost: true}},
		"lost its appointment":          {log: localLog{Position: following}, tip: tip{Index: 35, Term: 5, Appointed: 31}, want: result{lost: true}},
		"lost stamp":                    {stamp: covey.DiskStamp{Count: 4, Mark: 2}, want: result{lost: true}},
		"lost confirmed entry":          {log: localLog{Position: following}, tip: tip{Index: 20, Term: 3, Acked: 31, AckedTerm: 4}, want: result{lost: true}},
		"sole voter is behind":          {log: localLog{Position: leading}, tip: tip{Index: 31, Term: 4}, want: result{differs: true}},
		"was behind at its start":       {starts: sole, log: localLog{Position: leading}, seen: first, tip: tip{Index: 21, Term: 3}, want: result{differs: true, forked: true}},
		"lost start and went on":        {starts: sole, log: localLog{Position: leading}, seen: other, tip: tip{Index: 21, Term: 4}, want: result{true, true, true}},
		"term used twice":               {log: localLog{Position: following, termAtTip: 4, sumAtTip: 1}, tip: tip{Index: 28, Term: 4, Sum: 2}, want: result{differs: true, forked: true}},
		"other committed term":          {log: localLog{Position: following, termAtTip: 3}, tip: tip{Index: 25, Term: 4}, want: result{differs: true}},
		"two sole voters":               {log: localLog{Position: leading, confIndex: 25}, tip: tip{Index: 25, Term: 4, Sole: true}, want: result{differs: true}},
	} {
		r := Record{Starts: c.starts}
		f := r.examine(&claim{Seen: c.seen, Stamp: c.stamp, Tips: map[covey.ShardID]tip{shard: c.tip}}, stamp, map[covey.ShardID]localLog{shard: c.log})
		if got := (result{f.Lost, len(f.Differs) > 0, f.Forked}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestJudge(t *testing.T) {
	t.Parallel()
	differs := []covey.ShardID{shard}
	since := func(index uint64) map[covey.ShardID]uint64 { return map[covey.ShardID]uint64{shard: index} }
	for name, c := range map[string]struct {
		a, b            finding
		accepting       bool
		conflict        bool
		stops, outsider covey.NodeID
	}{
		"agreement":                 {},
		"rolled back":               {a: finding{Lost: true, Stance: obeys}, conflict: true, stops: 1, outsider: 1},
		"accuser has no say":        {a: finding{Lost: true, Stance: overrules}, b: finding{Stance: obeys}, conflict: true, outsider: 2},
		"no majority yet":           {a: finding{Lost: true, Stance: waits}, conflict: true, outsider: 1},
		"the standby notices":       {a: finding{SoleSince: since(3), Stance: obeys}, b: finding{Differs: differs, Stance: obeys}, conflict: true, stops: 1, outsider: 1},
		"two main nodes":            {a: finding{Differs: differs, SoleSince: since(9), Stance: obeys}, b: finding{SoleSince: since(3), Stance: obeys}, conflict: true, stops: 2, outsider: 2},
		"proof beats inference":     {a: finding{Differs: differs, SoleSince: since(3), Stance: obeys}, b: finding{Lost: true, Stance: obeys}, conflict: true, stops: 2, outsider: 2},
		"nobody is to blame":        {a: finding{Differs: differs, Stance: obeys}, b: finding{Stance: obeys}, conflict: true},
		"older disk is accepted":    {a: finding{Lost: true, Differs: differs, Stance: waits}, accepting: true},
		"sole since the same index": {a: finding{Differs: differs, SoleSince: since(3), Stance: obeys}, b: finding{SoleSince: since(3), Stance: obeys}, conflict: true},
		"both lost and overrule":    {a: finding{Lost: true, Stance: overrules}, b: finding{Lost: true, Stance: overrules}, conflict: true, outsider: 2},
		"a fork is not":             {a: finding{Lost: true, Differs: differs, Forked: true, Stance: waits}, accepting: true, conflict: true, outsider: 1},
	} {
		a, b := side{finding: &c.a, node: 1, accepting: c.accepting}, side{finding: &c.b, node: 2, accepting: c.accepting}
		for _, v := range []verdict{judge(a, b), judge(b, a)} {
			if v.conflict != c.conflict || v.outsider != c.outsider || v.stops(a) != (c.stops == 1) || v.stops(b) != (c.stops == 2) {
				t.Errorf("%s: got %+v, want conflict %v, outsider %d, and node %d stopped", name, v, c.conflict, c.outsider, c.stops)
			}
		}
	}
}

// Whatever a node has seen of another, ordinary restarts never look like a rollback.
func TestRestartsProveNothing(t *testing.T) {
	t.Parallel()
	var r Record
	var views [][]Mark
	for boot := range uint64(maxStarts + 3) {
		r.addStart(boot+1, nil)
		views = append(views, r.Marks())
	}
	if len(r.Starts) != maxStarts || slices.ContainsFunc(views, r.Lacks) {
		t.Errorf("%d starts are kept; some view proves a rollback: %v", len(r.Starts), slices.ContainsFunc(views, r.Lacks))
	}
}

func FuzzMessage(f *testing.F) {
	seed, _ := json.Marshal(message{
		Claim:   &claim{Seen: []Mark{{1, 2}}, Tips: map[covey.ShardID]tip{shard: {Index: 3, Term: 2}}},
		Finding: &finding{Differs: []covey.ShardID{shard}},
	})
	f.Add(seed, false)
	f.Add([]byte(`{"claim":{},"accepting":true,"finding":{"forked":true}}`), true)
	f.Fuzz(func(t *testing.T, b []byte, accepting bool) {
		m, err := decode(b)
		if err != nil || m.Finding == nil {
			return
		}
		r := Record{Starts: []Start{start(1, Position{Last: 2, Term: 2, Sole: true})}}
		own := side{finding: r.examine(m.Claim, covey.DiskStamp{}, map[covey.ShardID]localLog{shard: {}}), node: 1, accepting: accepting}
		here, there := judge(own, m.side(2)), judge(m.side(2), own)
		if here.conflict != there.conflict || here.outsider != there.outsider || !slices.Equal(here.older, there.older) {
			t.Errorf("the nodes disagree: %+v and %+v", here, there)
		}
	})
}
