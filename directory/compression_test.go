package directory

import "testing"

func TestCompressionIsOnOnlyInNewClusters(t *testing.T) {
	if l := newLocal(t, 1, Level); !l.Compression() || l.CompressionUndecided() {
		t.Errorf("new cluster: on %v, undecided %v; want on", l.Compression(), l.CompressionUndecided())
	}
	l := newLocal(t, 1, LevelCompression-1)
	if err := l.EnableCompression(t.Context()); err == nil || l.Compression() || l.CompressionUndecided() {
		t.Errorf("during the upgrade: err %v, on %v, undecided %v; want an error and no suggestion", err, l.Compression(), l.CompressionUndecided())
	}
	l.must(UpdateNode{ID: 1, NodeInfo: NodeInfo{Level: Level}, Time: testTime}, SetLevel{Level: Level})
	if l.Compression() || !l.CompressionUndecided() {
		t.Errorf("after the upgrade: on %v, undecided %v; want off and undecided", l.Compression(), l.CompressionUndecided())
	}
	if err := l.DisableCompression(t.Context()); err != nil || l.Compression() || l.CompressionUndecided() {
		t.Errorf("turned off: err %v, on %v, undecided %v", err, l.Compression(), l.CompressionUndecided())
	}
	if err := l.EnableCompression(t.Context()); err != nil || !l.Compression() {
		t.Errorf("turned on: err %v, on %v", err, l.Compression())
	}
}
