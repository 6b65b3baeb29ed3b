package console

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
)

// A spamVerdict is a decision about one message for some of its recipients.
type spamVerdict struct {
	admin.Traced
	Recipients   string
	Label, Tone  string
	Rule, Detail string
}

func (v *request) showSpamVerdicts() error {
	req := admin.TraceRequest{Name: v.field("q"), Event: fixedtext.SpamDecision, Limit: pageSize}
	if until, err := strconv.ParseInt(v.field("after"), 10, 64); err == nil {
		req.Until = time.Unix(0, until)
	}
	answer, err := call(v, ops.Trace, req)
	if err != nil {
		return err
	}
	var list []spamVerdict
	for _, e := range slices.Backward(answer.Entries) {
		row := spamVerdict{Traced: e, Recipients: recipientList(e)}
		row.Label, row.Tone = outcomeLabel(e.Outcome)
		row.Rule, row.Detail = explainVerdict(e.Verdict)
		list = append(list, row)
	}
	next := ""
	if answer.More && len(answer.Entries) > 0 {
		next = strconv.FormatInt(answer.Entries[0].Time.UnixNano(), 10)
	}
	return v.show("spam-verdicts", "Spam verdicts", struct {
		pager
		Tab      string
		Verdicts []spamVerdict
		Silent   []admin.SilentNode
	}{v.pager("/spam/verdicts", next), "verdicts", list, answer.Silent})
}

// explainVerdict splits a verdict of the mail log, such as "spam (dmarc: example.org)", into a
// description of its rule and the details. A verdict that it does not recognize is returned whole.
func explainVerdict(verdict string) (rule, detail string) {
	_, inner, _ := strings.Cut(strings.TrimSuffix(verdict, ")"), " (")
	end := strings.IndexAny(inner+":", ":,")
	if rule = ruleLabels[inbound.Reason(inner[:end])]; rule == "" {
		return capitalize(verdict), ""
	}
	return rule, strings.TrimLeft(inner[end:], ":, ")
}

var ruleLabels = map[inbound.Reason]string{
	inbound.ReasonRule:           "Filed by a mail rule",
	inbound.ReasonDeliveryReport: "Report about the user's own mail",
	inbound.ReasonDMARC:          "Failed DMARC",
	inbound.ReasonAmbiguousFrom:  "Ambiguous sender",
	inbound.ReasonBlocked:        "Blocked by the user",
	inbound.ReasonOperatorBlock:  "Blocked by an admin",
	inbound.ReasonMarked:         "The user reported this sender",
	inbound.ReasonAllowed:        "Allowed by the user",
	inbound.ReasonOperatorAllow:  "Allowed by an admin",
	inbound.ReasonCorrespondent:  "The user knows this sender",
	inbound.ReasonReply:          "Reply to the user's own mail",
	inbound.ReasonDNSBL:          "On a DNS blocklist",
	inbound.ReasonSignals:        "Several spam signals",
	inbound.ReasonFilter:         "Built-in filter",
	inbound.ReasonRspamd:         "Rspamd",
	inbound.ReasonUpstream:       "Marked by a trusted server",
	inbound.ReasonGateway:        "Marked by a gateway or old server",
	inbound.ReasonExempt:         "Exception to DMARC",
}
