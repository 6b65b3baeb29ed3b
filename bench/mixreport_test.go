package bench

import (
	"bytes"
	"strings"
	"testing"
	"time"
)

func TestReport(t *testing.T) {
	r := &MixResult{
		Label: sm01.label, Began: time.Unix(0, 0), Filled: 7, Addresses: map[string]string{"smtp": "192.0.2.1:25"},
		MixSettings: MixSettings{Profile: "sm01", About: `<script>alert("x")</script>`, Warmup: 1, Measure: 6, Cooldown: 3, Seed: 42, Probes: 0.5},
		Loads: []MixLoad{
			{Load: 1, Messages: 250, Pass: true, Rows: []MixRow{{Name: "SMTP data", Needed: 95, Count: 3, Percent: 100, Pass: true, Latency: Latency{Max: 1234.5}}},
				Timeline: []MixMoment{{Seconds: 5, Done: 10}, {Seconds: 5, Done: 15, Failed: 5, Late: 10}}},
			{Load: 1.2, Failures: []FailureClass{{What: "login: no", Count: 9}}},
		},
	}
	r.Notes = r.notes()
	var page bytes.Buffer
	if err := r.WriteHTML(&page); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"<h1>Passed at loads up to 100 %</h1>", sm01.label, "1 January 1970", "&lt;script&gt;", "<td>1234.5", "&gt; 95 %",
		`class="done" points="235.0,75.0 605.0,10.0 "`, `class="bad" points="235.0,140.0 605.0,42.5 "`, `x="124" y="10" width="444"`,
		"9 × login: no", "too short for meaningful results", "<td>24.5 kB", "<td>address for smtp<td>192.0.2.1:25", "<td>seed<td>42", "<td>probes<td>50 %", "(50000 users)", "<td>7",
	} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("no %q in\n%s", want, &page)
		}
	}
	if strings.Contains(page.String(), "<script") || strings.Contains(page.String(), "ZgotmplZ") {
		t.Error("foreign markup, or a value that the template refused")
	}
}

func TestVerdict(t *testing.T) {
	pass, fail, more, own := MixLoad{Load: 1, Pass: true}, MixLoad{Load: 1}, MixLoad{Load: 2}, MixLoad{Load: 2, Own: true}
	for want, r := range map[string]MixResult{
		"Passed at every":                  {Loads: []MixLoad{pass}},
		"Failed at every":                  {Loads: []MixLoad{fail}},
		"Failed at the lowest":             {Loads: []MixLoad{{Load: 0.5}, pass}},
		"Capacity: 12.5 messages":          {Loads: []MixLoad{pass, more}, Capacity: 12.5},
		"Capacity: at least 12.5 messages": {Loads: []MixLoad{pass, own}, Capacity: 12.5},
		"Capacity: at least 7.5 messages":  {Loads: []MixLoad{pass}, Capacity: 7.5},
		"Interrupted":                      {Loads: []MixLoad{pass}, Interrupted: true},
	} {
		if got := r.verdict(); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// What is no result of a server is not called one.
func TestTableSaysWhatItIsWorth(t *testing.T) {
	load := MixLoad{Load: 1, Pass: true, Cut: 3, Rows: []MixRow{{Name: "SMTP data", Needed: 95, Pass: true}}, Failures: []FailureClass{{What: "connect: no", Count: 1, Hint: "do it"}}}
	long := MixSettings{Users: 100, Measure: 3600, Compression: 20}
	for _, tt := range []struct {
		r          MixResult
		with, lack string
	}{
		{MixResult{Loads: []MixLoad{load}, MixSettings: long}, "LOAD 100 %: pass", "meaningful results"},
		{MixResult{Loads: []MixLoad{load}, MixSettings: long}, "sessions of 2000 users on only 100 mailboxes", "CAPACITY"},
		{MixResult{Loads: []MixLoad{load}, MixSettings: long}, "do it", "0.00 %"},
		{MixResult{Loads: []MixLoad{load, {Load: 2, Own: true}}, Capacity: 12.5}, "CAPACITY: at least 12.5", "interrupted"},
		{MixResult{Loads: []MixLoad{load, {Load: 2, Own: true, Generator: 0.95}}, Capacity: 12.5}, "ran out of CPU", "could not start"},
		{MixResult{Loads: []MixLoad{load, {Load: 2}}, Capacity: 12.5}, "CAPACITY: 12.5 profile messages per minute (2500 users)", "could not start"},
		{MixResult{Loads: []MixLoad{load, load}, Interrupted: true, Searched: true}, "LOAD 100 %: interrupted", "CAPACITY"},
		{MixResult{Loads: []MixLoad{load}}, "too short for meaningful results", "caches are more effective"},
		{MixResult{MixSettings: MixSettings{Profile: "sm01", Warmup: 15, Measure: 60}}, "7m26s over a modem", "meaningful results"},
		{MixResult{MixSettings: MixSettings{Profile: "sm01", Warmup: 600, Measure: 60, Cooldown: 600}}, "90 % of the users are on 6 kB/s modems", "over a modem"},
		{MixResult{MixSettings: MixSettings{Profile: "sm01", Warmup: 600, Measure: 60}}, "finish at full speed", "over a modem"},
		{MixResult{MixSettings: MixSettings{Profile: "imap", Warmup: 15, Measure: 60}}, "15s warm-up", "modem"},
		{MixResult{MixSettings: MixSettings{Profile: "imap", Users: 70, Measure: 60, Compression: 2}}, "corresponds to only 70 users", "modem"},
		{MixResult{Loads: []MixLoad{{Load: 1}}, Searched: true}, "CAPACITY: none", "interrupted"},
	} {
		var out strings.Builder
		tt.r.Notes = tt.r.notes()
		if err := tt.r.WriteTable(&out); err != nil || !strings.Contains(out.String(), tt.with) || strings.Contains(out.String(), tt.lack) {
			t.Errorf("%v, want %q and no %q in\n%s", err, tt.with, tt.lack, &out)
		}
	}
}

// Every session is in one part of the load, those that end after it in the last.
func TestMoments(t *testing.T) {
	r := newMixRecorder(time.Now().Add(-time.Hour), 10*time.Minute)
	r.session(false, 0, nil)
	r.session(true, 0, errMalformed)
	r.session(true, 0, errInterrupted)
	r.observe(smtpConnect, time.Minute, 0, nil)
	if last := r.intervals[len(r.intervals)-1]; len(r.intervals) != maxIntervals || last != (MixMoment{Seconds: 5, Done: 1, Failed: 1, Late: 1}) {
		t.Errorf("%d parts, the last %+v", len(r.intervals), last)
	}
	if r := newMixRecorder(time.Now(), time.Millisecond); len(r.intervals) != 0 {
		t.Errorf("%d parts of a millisecond", len(r.intervals))
	} else {
		r.session(true, 0, nil)
	}
}
