package paper

import (
	"math"
	"testing"
	"time"
)

func TestSections(t *testing.T) {
	begin, end := time.UnixMicro(1_000_000), time.UnixMicro(1_100_000)
	got, err := sections([]byte("1 2 3 4\n1010000 1012000 1013000 1050000\n"), 1, begin, end)
	if want := (Sections{10, 2, 1, 37, 50}); err != nil || got != want {
		t.Errorf("%+v, %v, want %+v", got, err, want)
	}
	if got, err := sections(nil, 7, begin, end); err != nil || got != (Sections{Whole: 100}) {
		t.Errorf("without an agent: %+v, %v", got, err)
	}
	for _, text := range []string{"1 2 3 4", "1 2 3 4\n1 2 3"} {
		if _, err := sections([]byte(text), 1, begin, end); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}

func TestMiddleLeavesTheEndsOut(t *testing.T) {
	var elapsed []Sections
	for i := range 20 {
		elapsed = append(elapsed, Sections{Whole: 10, MTA: 1})
		if i < 2 {
			elapsed[i].Whole = 1e6
		}
	}
	if got := trimmedMean(elapsed); math.Abs(got.Whole-10) > 1e-9 || math.Abs(got.MTA-1) > 1e-9 {
		t.Errorf("%+v", got)
	}
}
