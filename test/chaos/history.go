package main

import (
	"slices"
	"time"
)

// minHistoryRun is the length from which a cluster's run includes the faults in this file. Some of them
// take more than a minute, which would leave a short run no time for the others.
const minHistoryRun = 2 * time.Minute

// historyFaults bring a node of three back from the past. F-39 empties a disk.
var historyFaults = []fault{
	{name: "F-62", what: "reverted voter", do: revertVoter, conflict: true},
	{name: "F-63", what: "recovery on one node, start of the excluded nodes", do: excludeMajority, conflict: true},
}

// pairHistoryFaults bring a node of a pair back from the past, or without a past.
var pairHistoryFaults = []fault{
	{name: "P-13", what: "reverted standby", do: revertStandby, conflict: true},
	{name: "P-14", what: "reverted main node", do: revertMain(partnerUp), conflict: true},
	{name: "P-15", what: "reverted main node accepts mail", do: revertMain(partnerDown), conflict: true},
	{name: "P-16", what: "revert across a switch", do: revertAcrossSwitch(partnerUp), conflict: true},
	{name: "P-17", what: "revert across a switch, two main nodes accept mail", do: revertAcrossSwitch(partnerDown), conflict: true},
	{name: "P-18", what: "revert across a takeover", do: revertAcrossTakeover(partnerUp), conflict: true},
	{name: "P-19", what: "revert across a takeover, the excluded node accepts mail", do: revertAcrossTakeover(partnerDown), conflict: true},
	{name: "P-20", what: "emptied standby", do: func(c *cluster) error { return c.wipe(c.standby()) }},
	{name: "P-21", what: "emptied main node", do: emptyMain},
	{name: "P-22", what: "emptied main node founds a cluster", do: emptyMainWithoutJoin, conflict: true},
}

// candidates returns the faults that suit the size of the cluster and the length of the run.
func (o options) candidates() []fault {
	usual, history := faults, historyFaults
	if o.nodes == pairNodes {
		usual, history = pairFaults, pairHistoryFaults
	}
	if o.only == "" && o.length < minHistoryRun {
		return usual
	}
	return slices.Concat(usual, history)
}
