package paper

import (
	"bytes"
	"strings"
	"testing"
)

func TestReports(t *testing.T) {
	load := func(system string, nodes int) Step { return Step{System: system, Nodes: nodes, Rate: 100, Seconds: 10} }
	r := Result{
		Machine: "a machine", Settings: "some settings", Programs: map[string]string{"covey": "covey <1>"},
		Runs: []Run{
			{Step: load("covey", 1), Sent: 1000, PerSecond: 99.5, CPU: 1.5, Generator: 0.6, Spare: 0.5},
			{Step: load("version2-postfix", 1), Sent: 100, PerSecond: 9.5, CPU: 20},
			{Step: load("version2-postfix", 2), Wrong: "of 100 messages 1 are lost"},
			{Step: Step{System: "covey", Nodes: 2, To: toRemote}, Sections: &Sections{Whole: 3.25}},
			{Step: Step{System: "covey", Nodes: 2, Rate: 50, Fault: unplugged}, Timeline: make([]Moment, 30), Recovered: 3},
			{Step: Step{System: "covey", Nodes: 2, Rate: 50, Fault: stopped}, Timeline: make([]Moment, 30), Recovered: -1},
			{Step: Step{System: "earthlink", Nodes: 2, To: toLocal}, Wrong: "agents have written nothing"},
		},
	}
	var table, page bytes.Buffer
	if err := r.WriteTable(&table); err != nil {
		t.Fatal(err)
	}
	if err := r.WriteHTML(&page); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"99.5/s, 1.5 ms", "9.5/s, 20 ms", "paper 10.8/s", "of 100 messages 1 are lost", "some settings", "remote", "unplugged",
		"recovered after 3 s", "did not recover within 20 s", "too short for meaningful results",
		"agents have written nothing", "one message at a time to a local mailbox", "covey, 1 node: the generator used 0.60 CPUs",
	} {
		if !strings.Contains(table.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, &table)
		}
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, &page)
		}
	}
	if strings.Contains(table.String(), "0.0/s") {
		t.Errorf("what had no load at a rate has a figure:\n%s", &table)
	}
	if !strings.Contains(page.String(), "load average") {
		t.Error("the page does not say whose load average nodes see")
	}
	if strings.Contains(page.String(), "covey <1>") {
		t.Error("the page has text that is not escaped")
	}
}
