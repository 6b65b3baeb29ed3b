package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

const (
	distantRoundTrip = 100 * time.Millisecond
	tunDevice        = "/dev/net/tun"
)

// distantStandby adds a permanent standby at another site, which some clients use. Accounts are moved
// while a voter fails, and then the standby loses power. It must catch up, and is compared with the
// voters and removed.
func distantStandby(c *cluster) error {
	h, err := c.newMember(peerAddrs(c.hosts))
	if err != nil {
		return err
	}
	h.env = append(h.env, "COVEY_NODE_STANDBY=true")
	disconnect, err := h.delayLink(distantRoundTrip / 2)
	if err != nil {
		return err
	}
	defer disconnect()
	defer h.kill()
	if err := h.start(); err != nil {
		return err
	}
	c.recovers("the distant standby to be ready", (&cluster{hosts: []*host{h}}).allReady)
	id, all := c.id(h), append(slices.Clone(c.hosts), h)
	c.load.hosts.Store(&all)
	if err := moveAccounts(func(c *cluster) error { return c.crash(c.leader()) })(c); err != nil {
		return err
	}
	h.logf("power cut")
	if err := h.cutPower(); err != nil {
		return err
	}
	c.keepsAccepting()
	if err := h.restorePower(); err != nil {
		return err
	}
	c.sleep(1)
	c.publishHosts()
	c.compareDistant(h)
	if h.crashed.Load() > 0 {
		c.ledger.report(crashed, "%s exited unexpectedly: %s", h.name, h.logTail())
	}
	h.logf("removing this node")
	if err := c.changeMembership(ops.NodeRemove, admin.NodeRequest{Node: id}, h); err != nil {
		c.ledger.report(unrecovered, "%v", err)
	}
	h.kill()
	return errors.Join(h.umount(), os.Remove(h.image))
}

// compareDistant waits until a permanent standby has caught up, and compares all replicas. It pauses
// the clients, because such a standby always lags under load.
func (c *cluster) compareDistant(h *host) {
	c.load.pause()
	defer c.load.resume()
	h.logf("clients paused")
	c.recovers("the distant standby to catch up", func() error {
		s, err := call(h, ops.NodeStatus, admin.Empty{})
		return errors.Join(err, c.settled(), standbyIsCurrent(s))
	})
	h.logf("comparing replicas")
	c.compare(context.Background())
}

// needsTAP is for fault.unsupported.
func needsTAP() string {
	f, err := os.OpenFile(tunDevice, os.O_RDWR, 0)
	if err != nil {
		return err.Error()
	}
	f.Close()
	return ""
}

// delayLink replaces the host's link with two TAP devices, and delays the frames between them in each
// direction. Many kernels lack netem.
func (h *host) delayLink(delay time.Duration) (disconnect func(), err error) {
	if err := sh("ip link del " + h.name); err != nil {
		return nil, err
	}
	near, err := openTAP(h.name)
	if err != nil {
		return nil, err
	}
	far, err := openTAP("eth0")
	if err != nil {
		return nil, errors.Join(err, near.Close())
	}
	go relayFrames(far, near, delay)
	go relayFrames(near, far, delay)
	return func() { near.Close(); far.Close() }, errors.Join(sh("ip link set eth0 netns "+h.name), h.configureLink())
}

func openTAP(name string) (*os.File, error) {
	req, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	req.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	fd, err := unix.Open(tunDevice, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, req); err != nil {
		return nil, errors.Join(fmt.Errorf("create TAP device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// relayFrames copies Ethernet frames with a delay, until from is closed.
func relayFrames(to, from *os.File, delay time.Duration) {
	type frame struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan frame, 4096)
	defer close(inFlight)
	go func() {
		for f := range inFlight {
			<-time.After(time.Until(f.due))
			_, _ = to.Write(f.data) // the frame is lost if the link is down
		}
	}()
	for {
		data := make([]byte, 2048) // more than the MTU
		n, err := from.Read(data)
		if err != nil {
			return
		}
		inFlight <- frame{data[:n], time.Now().Add(delay)}
	}
}
