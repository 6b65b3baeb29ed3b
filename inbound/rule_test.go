package inbound

import "testing"

func TestNothingOverridesARule(t *testing.T) {
	v := Verdict{Rule: "lottery", Authenticated: true, DMARC: DMARC{Result: Fail, Policy: PolicyReject}}
	stored := ReadReport(v.Fields(MaxSpamField)).Decision
	want := Decision{Spam: true, Junk: true, Reason: ReasonRule, Detail: "lottery", Authenticated: true}
	for _, p := range []Personal{
		{},
		{FilingOff: true},
		{Allow: Match{Reason: ReasonAllowed}},
		{Allow: Match{Reason: ReasonCorrespondent}},
		{Block: Match{Reason: ReasonBlocked}, FilingOff: true},
		{Exception: Match{Reason: ReasonDeliveryReport}},
		{Exception: Match{Reason: ReasonExempt}},
	} {
		if got := stored.For(p); got != want {
			t.Errorf("for %+v: got %#v, want %#v", p, got, want)
		}
	}
}
