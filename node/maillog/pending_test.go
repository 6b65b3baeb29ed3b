package maillog

import (
	"testing"
	"time"
)

func TestPendingDomainSeesOnlyWhatStaysHere(t *testing.T) {
	activated := time.Unix(1000, 0)
	q := Query{Domains: []string{"own.test", "p.test"}, PendingUntil: map[string]time.Time{"p.test": activated}}
	to := func(outcome string) Recipients { return Recipients{{"bob@p.test", outcome}} }
	const ann = "ann@a.test"
	for name, tt := range map[string]struct {
		Entry
		visible bool
	}{
		"submitted":          {Entry{Event: "transaction", Listener: "submission", User: ann, From: ann, To: to("queued")}, false},
		"rejected":           {Entry{Event: "recipient refused", Listener: "smtp", From: ann, To: to("")}, false},
		"outbound":           {Entry{Event: "outbound", From: ann, To: to("")}, false},
		"bounce":             {Entry{Event: "report", To: to("")}, false},
		"from its MX":        {Entry{Event: "transaction", Listener: "smtp", From: "bob@p.test", To: Recipients{{ann, "250"}}}, false},
		"received":           {Entry{Event: "transaction", Listener: "smtp", From: ann, To: to("queued")}, true},
		"filed":              {Entry{Event: "filed", From: ann, To: to("")}, true},
		"before it left":     {Entry{Event: "transaction", Listener: "submission", User: ann, From: ann, To: to("250")}, true},
		"its own user":       {Entry{Event: "sender refused", Listener: "submission", User: "bob@p.test", From: "bob@p.test"}, true},
		"its active domain":  {Entry{Event: "outbound", From: "eve@own.test", To: to("")}, true},
		"after it activated": {Entry{Time: activated, Event: "recipient refused", Listener: "smtp", From: ann, To: to("")}, true},
	} {
		if got := restrict(&tt.Entry, q.visibleDomains(&tt.Entry)); got != tt.visible {
			t.Errorf("%s: visible is %v", name, got)
		}
	}
}
