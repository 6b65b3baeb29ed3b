package bench

import (
	"strings"
	"testing"
)

func TestColumnsStayAlignedAfterARowWithoutTimes(t *testing.T) {
	rows := []MixRow{{Name: errorsRow}, {Name: backRow, Count: 1, Latency: Latency{Max: 1234.5}}}
	var table strings.Builder
	if err := (&MixResult{Loads: []MixLoad{{Rows: rows}}}).WriteTable(&table); err != nil {
		t.Fatal(err)
	}
	column := func(cell string) int {
		before, _, _ := strings.Cut(table.String(), cell)
		return len(before) - strings.LastIndexByte(before, '\n')
	}
	if column("1234.5") != column("MAX") {
		t.Errorf("the maximum is not under its heading:\n%s", &table)
	}
}
