package storagetest

import (
	"reflect"

	"github.com/google/go-cmp/cmp"
)

// quickDiff is cmp.Diff with a shortcut for identical values, because cmp is slow on large ones.
func quickDiff(want, got any) string {
	if reflect.DeepEqual(want, got) {
		return ""
	}
	return cmp.Diff(want, got)
}
