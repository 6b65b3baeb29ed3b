package main

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
	"github.com/covey-mail/covey/node/admin"
)

// bitRot returns a fault that flips a bit in one of a host's databases, and injects another fault
// while the cluster repairs it.
func bitRot(victim func(*cluster) *host, during func(*cluster) error) func(*cluster) error {
	return func(c *cluster) error {
		h := victim(c)
		if !c.recovers(h.name+" to add checksums", h.hasChecksums) {
			return nil
		}
		s, err := callWithin(recoverTimeout, h, ops.NodeStatus, admin.Empty{})
		if err != nil {
			return err
		}
		shards := repairableShards(s)
		if len(shards) == 0 {
			fmt.Printf("no bit rot: %s has had today's repair of every shard\n", h.name)
			return nil
		}
		// A clean stop leaves no WAL, which could replace the page before anything reads it.
		if err := h.stop(stopTimeout); err != nil {
			return err
		}
		page, err := h.flipBit(c.r, shards[c.r.IntN(len(shards))])
		if err != nil {
			return err
		}
		if err := h.start(); err != nil {
			return err
		}
		c.sleep(1)    // the clients may meet the damage first
		_ = h.check() // otherwise this does, in place of the weekly check
		if err := during(c); err != nil {
			return err
		}
		c.recovers("the repair of "+page.file, inOrder(h.repairsDone, c.settled, h.check, h.repairsDone, page.replaced))
		return nil
	}
}

// repairableShards leaves out the replicas that a node has repaired, since it does that only once per day.
func repairableShards(s admin.Status) (ids []covey.ShardID) {
	for _, shard := range s.Shards {
		stored := slices.ContainsFunc(shard.Replicas, func(r admin.Replica) bool { return r.Node == s.Node })
		repaired := slices.ContainsFunc(s.Repairs, func(r admin.Repair) bool { return r.Node == s.Node && r.Shard == shard.ID })
		if stored && !repaired {
			ids = append(ids, shard.ID)
		}
	}
	return ids
}

// A damagedPage is a page of a database with a flipped bit.
type damagedPage struct {
	file string
	data []byte
}

func (h *host) flipBit(r *rand.Rand, id covey.ShardID) (damagedPage, error) {
	file := filepath.Join(h.data, "shards", fmt.Sprintf("%04d.db", id))
	if id == covey.DirectoryShard {
		file = filepath.Join(h.data, "directory.db")
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return damagedPage{}, err
	}
	at := r.IntN(len(data))
	data[at] ^= 1 << r.IntN(8)
	h.logf("flipped a bit at offset %d of %s", at, file)
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_SYNC, 0) // a power cut may follow
	if err != nil {
		return damagedPage{}, err
	}
	_, err = f.WriteAt(data[at:at+1], int64(at))
	start := at - at%pagesum.PageSize
	return damagedPage{file, data[start : start+pagesum.PageSize]}, errors.Join(err, f.Close())
}

// replaced returns an error while the database has the page. An unused page may be overwritten without
// any repair.
func (p damagedPage) replaced() error {
	data, err := os.ReadFile(p.file)
	if err != nil {
		return err
	}
	for page := range slices.Chunk(data, pagesum.PageSize) {
		if bytes.Equal(page, p.data) {
			return errors.New("the damaged page is still there")
		}
	}
	return nil
}

func (h *host) check() error {
	_, err := h.operate("check")
	return err
}

func (h *host) repairsDone() error {
	s, err := call(h, ops.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	for _, r := range s.Repairs {
		if r.State != admin.RepairDone {
			return fmt.Errorf("%s reports %+v", h.name, r)
		}
	}
	return nil
}
