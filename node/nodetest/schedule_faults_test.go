package nodetest

// revert starts a node from any earlier copy of its disk, also one from before a switch, a takeover or a rejoin.
func (s *historySchedule) revert() {
	old := s.copies[s.rand.IntN(len(s.copies))]
	othersDown := s.rand.IntN(2) == 0
	s.revertTo(old, othersDown)
}

func (s *historySchedule) revertTo(old diskCopy, othersDown bool) {
	n := old.node
	current := n.ID()
	s.t.Logf("revert node %d to copy %d (main then: %v, now: %v; others down: %v)", n.number, old.number, old.main, n == s.main, othersDown)
	n.Kill()
	n.Wipe()
	copyFolder(s.t, old.dir, n.Config.Node.Data)

	var refusal string
	if othersDown {
		refusal = s.startFirst(old)
	} else {
		refusal = s.startLast(n, old.main)
	}
	s.t.Logf("refusal: %q", refusal)
	if refusal == "" {
		return
	}
	if old.id == current && old.recoveries == s.recoveries {
		s.wantRolledBack(n, refusal)
	}
	n.Kill()
	switch {
	case n == s.main:
		s.recoverOn(s.others(n)[0])
	case s.main != nil && old.id != current: // the copy has overwritten another member
		s.remove(current)
	}
	s.rejoin(n, s.others(n)[0])
	if s.main == nil {
		s.replace(current, n)
	}
}

// revertAndUndo starts a node from an earlier copy, and then gives it its current disk back. That must
// need no other repair.
func (s *historySchedule) revertAndUndo() {
	old := s.copies[s.rand.IntN(len(s.copies))]
	n := old.node
	s.t.Logf("revert node %d to copy %d, and undo that if it refuses", n.number, old.number)
	n.Kill()
	undo := backUp(s.t, n)
	n.Wipe()
	copyFolder(s.t, old.dir, n.Config.Node.Data)
	if s.startLast(n, old.main) == "" {
		return // it has caught up, so the other disk is now the old one
	}
	n.Kill()
	undo()
	n.Start()
}

// startFirst starts a reverted node while the others are down, and then those. It returns the node's refusal.
func (s *historySchedule) startFirst(old diskCopy) string {
	n := old.node
	s.killAll()
	n.Start()
	if old.main {
		// With enough mail and restarts, its logs and counters pass those that its partner knows.
		for range 1 + s.rand.IntN(8) {
			s.deliver(n)
		}
		for range s.rand.IntN(3) {
			n.Kill()
			n.Start()
			s.deliver(n)
		}
	}
	for _, o := range s.others(n) {
		o.Start()
	}
	if old.main {
		return s.awaitExit(n)
	}
	return s.awaitVerdict(n)
}

// exclude lets one node continue without the others, which then return. A main node has accepted mail
// in the meantime, and may still be running.
func (s *historySchedule) exclude() {
	survivor := s.anyNode()
	oldMain := s.main
	if oldMain != nil {
		survivor = s.others(oldMain)[0]
		s.Unplug(oldMain)
		s.deliver(oldMain)
	}
	running := oldMain != nil && s.rand.IntN(2) == 0
	s.t.Logf("exclude all but node %d (still running: %v)", survivor.number, running)
	if !running {
		for _, n := range s.others(survivor) {
			n.Kill()
		}
	}
	s.recoverOn(survivor)
	s.Heal()
	for _, n := range s.others(survivor) {
		if running {
			s.awaitExit(n)
		} else if s.startLast(n, n == oldMain) == "" {
			s.t.Fatalf("node %d serves although it is excluded", n.number)
		}
		s.awaitConflict(survivor)
		s.rejoin(n, survivor)
	}
}

// empty starts a node with an empty disk.
func (s *historySchedule) empty() {
	n := s.anyNode()
	old := n.ID()
	s.t.Logf("empty node %d", n.number)
	n.Kill()
	n.Wipe()
	switch {
	case n != s.main:
		n.Start()
		s.replace(old, n)
	case s.rand.IntN(2) == 0:
		s.joinAfterTakeover(n)
	default:
		s.foundAnotherCluster(n)
	}
}

func (s *historySchedule) joinAfterTakeover(n *Node) {
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		err = s.tryStart(n)
	}()
	s.t.Cleanup(func() { <-done })
	s.recoverOn(s.others(n)[0])
	<-done
	if err != nil {
		s.t.Fatalf("start the emptied node: %v", err)
	}
}

func (s *historySchedule) foundAnotherCluster(n *Node) {
	s.t.Log("it has no join setting")
	standby := s.others(n)[0]
	n.Config.Cluster.Join = nil
	n.Start()
	s.awaitConflict(standby)
	s.recoverOn(standby)
	n.Kill()
	n.Wipe()
	s.setJoin(n)
	n.Start()
}
