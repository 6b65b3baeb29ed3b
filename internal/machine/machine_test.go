package machine

import (
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
)

func TestMachine(t *testing.T) {
	proc := fstest.MapFS{
		"cpuinfo":              {Data: []byte("processor\t: 0\nmodel name\t: Abacus 9\n\nprocessor\t: 1\nmodel name\t: Other\n")},
		"meminfo":              {Data: []byte("MemTotal:       25165824 kB\nMemFree: 1 kB\n")},
		"sys/kernel/osrelease": {Data: []byte("6.18.0\n")},
	}
	if got := Describe(proc); !strings.Contains(got, "CPUs (Abacus 9), 24.0 GiB, ") || !strings.Contains(got, " 6.18.0, go") {
		t.Errorf("%q", got)
	}
	if got := Describe(fstest.MapFS{}); !strings.Contains(got, " CPUs, "+runtime.GOOS) {
		t.Errorf("without /proc: %q", got)
	}
}
