package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// finalizeFails checks that the upgrade cannot be finalized, and that the error names an old node.
func (t *trip) finalizeFails() error {
	accepted := false
	err := t.await("covey cluster finalize to name an old node", func() error {
		out, err := t.running(t.newBin)[0].operate("cluster", "finalize", "--yes")
		accepted = err == nil
		if slices.ContainsFunc(t.running(t.oldBin), func(h *host) bool { return strings.Contains(out, t.ids[h]) }) {
			return nil
		}
		return err
	})
	if accepted {
		return errors.New("covey cluster finalize succeeded while a node ran the old version")
	}
	return errors.Join(err, t.checkLevel())
}

func (t *trip) finalize() error {
	t.level = feature.Newest
	if _, err := t.operate("cluster", "finalize", "--yes"); err != nil {
		return err
	}
	return t.await("the level to rise", t.checkLevel)
}

// finalizeAndCrash checks that the finalization keeps the old version out without a clean shutdown.
func (t *trip) finalizeAndCrash() error {
	if err := t.finalize(); err != nil {
		return err
	}
	h := t.c.main()
	h.kill()
	if err := t.expectOldToExit(h); err != nil {
		return err
	}
	return t.start(h, t.newBin)
}

// alternateAfterCrashes checks that finalizing without a new level keeps the way back open, and that each
// version replays the log of the other.
func (t *trip) alternateAfterCrashes() error {
	h := t.c.main()
	crashInto := func(bin string) func() error {
		return func() error {
			h.kill()
			return t.start(h, bin)
		}
	}
	return inOrder(t.finalize, t.changeWitness, crashInto(t.oldBin), t.checkKept, t.changeWitness, crashInto(t.newBin))()
}

// finalizeWithoutOne finalizes while the manual node is down. That node's data is still in the old
// formats, so the old version can open it, and the other nodes have to keep it out.
func (t *trip) finalizeWithoutOne() error {
	h := t.manual
	stop := func() error { return t.stop(h) }
	startOld := func() error { return t.expectOldNotToServe(h) }
	startNew := func() error { return t.start(h, t.newBin) }
	catchUp := func() error { return t.await(h.name+" to catch up", t.checkLevel) }
	enforce := func() error { return t.checkTwoFactor(h) }
	return inOrder(t.addDomain, stop, t.finalize, t.changeSettings, startOld, startNew, catchUp, t.checkKept, enforce)()
}

// expectOldNotToServe runs the old version until it exits, as 5507605d does. Earlier releases open their
// ports even without a quorum, and run until another node has reported them and some time has passed.
func (t *trip) expectOldNotToServe(h *host) error {
	started := time.Now()
	h.logf("starting the old version, which has missed the finalization")
	h.bin = t.oldBin
	if err := h.start(); err != nil {
		return err
	}
	defer h.kill()
	var served error
	var listening time.Time
	err := t.await("the old version to be kept out", func() error {
		served = t.checkNotServing(h, started)
		if served != nil || !h.running() {
			return nil
		}
		if warning, err := t.c.others(h)[0].conflictWarning(); warning == "" {
			return errors.Join(err, errors.New("the status has no warning about it"))
		}
		conn, err := connect(h, smtpPort)
		if err != nil && mailclient.Code(err) == "" {
			return fmt.Errorf("it is still starting: %w", err)
		}
		if err == nil {
			conn.Close()
		}
		if listening.IsZero() {
			listening = time.Now()
		}
		if time.Since(listening) < watchPeriod {
			return errors.New("it has only just opened its ports")
		}
		return nil
	})
	if err := errors.Join(served, err); err != nil {
		return err
	}
	if !h.running() {
		if !strings.Contains(lastLine(h.logTail()), "has been finalized") {
			return fmt.Errorf("the old version ended on %s: %s", h.name, h.logTail())
		}
		h.crashed.Add(-1)
	}
	return t.await("the other nodes to accept mail", func() error { return t.c.ledger.deliveredSince(started) })
}

// checkNotServing returns an error if a host is ready, accepts a password that is no longer sufficient,
// or has acknowledged a request that began after since.
func (t *trip) checkNotServing(h *host, since time.Time) error {
	var errs []error
	if health, err := call(h, ops.NodeHealth, admin.Empty{}); err == nil && health.Reason == "" {
		errs = append(errs, fmt.Errorf("the old version is ready on %s", h.name))
	}
	if t.loginWithPassword(h) == nil {
		errs = append(errs, fmt.Errorf("the old version on %s ignores required two-factor authentication", h.name))
	}
	l := t.c.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.replies, func(a ack) bool { return a.host == h && a.began.After(since) }); i >= 0 {
		errs = append(errs, fmt.Errorf("the old version on %s acknowledged %s", h.name, l.replies[i].what))
	}
	return errors.Join(errs...)
}

// oldVersionExits starts the old version on finalized data. In a cluster, it uses a node that has the
// finalization from another: the standby, or the node that was down.
func (t *trip) oldVersionExits() error {
	h := t.manual
	if t.c.nodes == pairNodes {
		h = t.c.standby()
	}
	if err := t.stop(h); err != nil {
		return err
	}
	if err := checkPacked(h); err != nil {
		return err
	}
	before, err := databaseChecksums(h.data)
	if err != nil {
		return err
	}
	if err := t.expectOldToExit(h); err != nil {
		return err
	}
	after, err := databaseChecksums(h.data)
	if err != nil {
		return err
	}
	if !maps.Equal(before, after) {
		return fmt.Errorf("the old version changed the databases of %s from %v to %v", h.name, before, after)
	}
	return t.start(h, t.newBin)
}

// expectOldToExit checks that the old version fails to start because of a format.
func (t *trip) expectOldToExit(h *host) error {
	started := time.Now()
	h.logf("starting the old version on finalized data")
	h.bin = t.oldBin
	if err := h.start(); err != nil {
		return err
	}
	p := h.current()
	select {
	case <-p.done:
	case <-p.ready:
		return fmt.Errorf("the old version started on the finalized data of %s", h.name)
	case <-time.After(recoverTimeout):
		return fmt.Errorf("the old version is still running on %s: %s", h.name, h.logTail())
	}
	h.wait(p)
	h.crashed.Add(-1)
	reason := lastLine(h.logTail())
	namesFormat := strings.Contains(reason, "format") || strings.Contains(reason, "version")
	if p.cmd.ProcessState.ExitCode() != 1 || !namesFormat {
		return fmt.Errorf("the old version ended with %v on %s: %s", p.cmd.ProcessState, h.name, h.logTail())
	}
	return t.checkNotServing(h, started)
}
