package fixedtext

import "testing"

// The texts on the right are what released versions store and send. Never edit them.
func TestTextsAreAsReleased(t *testing.T) {
	for _, tt := range [][2]string{
		{Outbound, "outbound"}, {Report, "report"}, {Operator, "operator"}, {SpamDecision, "spam decision"},
		{NotForwarded, "not forwarded"}, {Filed, "filed"}, {Discarded, "discarded"}, {Redirected, "redirected"},
		{ScriptRejected, "script rejected"}, {ScriptFailed, "script failed"},
		{LocalSenderResult, "auth=none (sent without logging in, from a local address)"},
		{NoLeader, "no leader"}, {NoQuorum, "no quorum"},
		{AccountHeld, "the sender's account is on hold"}, {AccountReleased, "released from the hold on the sender's account"},
		{HeldByOperator, "held by an operator"}, {HeldByDomainAdmin, "held by a domain admin"},
		{WrongProof, "wrong SCRAM proof"}, {LocalSender, "auth=none (sent without log"},
		{DomainSuspended, "the sending domain is suspended: held until that is lifted"},
		{DomainResumed, "released from the suspension of the sending domain"},
		{PTRHint, "set it with the provider of the IP address, usually in their control panel"},
	} {
		if tt[0] != tt[1] {
			t.Errorf("%q was reworded to %q", tt[1], tt[0])
		}
	}
}
