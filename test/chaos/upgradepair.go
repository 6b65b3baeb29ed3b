package main

// pairUpgradeSteps are the rounds of the -upgrade-from scenario for a pair. They follow the documented
// procedure. In between, each version starts in each role beside the other, which must raise no alarm.
var pairUpgradeSteps = []fault{
	{name: "U-1", what: "load on the old version", do: noFault},
	{name: "U-2", what: "upgrade of the standby", do: upgradeStandby, clean: true},
	{name: "U-3", what: "power cut of the main node, which has the old version", do: cutMain},
	{name: "U-4", what: "switch to the new version", do: func(c *cluster) error { return c.switchRoles(noFault) }},
	{name: "U-5", what: "power cut of the main node, which has the new version", do: cutMain},
	{name: "U-6", what: "kill of the standby, which has the old version", do: killStandby},
	{name: "U-7", what: "upgrade of the former main node", do: upgradeStandby, clean: true},
	{name: "U-8", what: "switch back", do: func(c *cluster) error { return c.switchRoles(noFault) }},
	{name: "U-9", what: "compaction and erasure", do: compactDuring(noFault)},
	{name: "U-10", what: "reverted main node", do: revertMain(partnerUp), conflict: true},
}

func upgradeStandby(c *cluster) error { return c.upgradeHost(c.standby()) }
