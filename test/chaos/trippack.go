package main

import (
	"fmt"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/test/internal/packtest"
)

// checkLayout checks the files of a stopped node before the finalization. If the old version packs mail,
// each version must get packs from the other.
func (t *trip) checkLayout(h *host) error {
	if feature.Packing.On(t.oldLevel) {
		return checkPacked(h)
	}
	return checkUnconverted(h)
}

// awaitEarlyPacking is awaitPacking if that needs no finalization.
func (t *trip) awaitEarlyPacking() error {
	if !feature.Packing.On(t.oldLevel) {
		return nil
	}
	return t.awaitPacking()
}

func checkUnconverted(h *host) error {
	layout, err := packtest.ReadLayout(h.data)
	if err == nil && !layout.IsUnconverted() {
		return fmt.Errorf("the shards of %s are %+v before the finalization", h.name, layout)
	}
	return err
}

// checkPacked checks the files of a stopped node that has reported that it has packed mail.
func checkPacked(h *host) error {
	layout, err := packtest.ReadLayout(h.data)
	if err == nil && (!layout.IsConverted() || layout.Packs == 0) {
		return fmt.Errorf("the shards of %s are %+v, want all converted, and packs", h.name, layout)
	}
	return err
}

// awaitPacking waits until every node has converted its shards and packed mail, without covey compact.
func (t *trip) awaitPacking() error {
	for _, h := range t.c.hosts {
		if err := t.awaitProgress(h, "pack mail", packtest.Progress.HasPacked); err != nil {
			return err
		}
	}
	return nil
}

// awaitChecksums waits until every node has added checksums to its databases, without covey compact.
func (t *trip) awaitChecksums() error {
	for _, h := range t.c.hosts {
		if err := t.await(h.name+" to add checksums", h.hasChecksums); err != nil {
			return err
		}
	}
	return nil
}

func (t *trip) awaitProgress(h *host, what string, reached func(packtest.Progress) bool) error {
	return t.await(h.name+" to "+what, func() error {
		p, err := h.progress()
		if err == nil && !reached(p) {
			return fmt.Errorf("its progress is %+v", p)
		}
		return err
	})
}
