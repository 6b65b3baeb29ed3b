package main

import (
	"strings"
	"testing"
)

func TestDeprecatedSidecarCommand(t *testing.T) {
	t.Parallel()
	if r := covey(t, "", "sidecar"); r.code != 0 || r.out != "" || !strings.Contains(r.err, "deprecated") {
		t.Errorf("status %d, output %q, errors %q; want success and a deprecation notice", r.code, r.out, r.err)
	}
}
