package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/ruletext"
	"github.com/covey-mail/covey/node/admin"
)

type ruleCmd struct {
	Add    ruleAddCmd    `cmd:"" help:"Add a rule. It applies on all nodes immediately."`
	List   ruleListCmd   `cmd:"" help:"List the rules in order, with the number of messages that each has matched."`
	Remove ruleRemoveCmd `cmd:"" help:"Remove a rule."`
	Test   ruleTestCmd   `cmd:"" help:"Show what the rules would do with a message, without sending it. The exit status is 0 for any outcome."`
}

// The lists have sep:"none" because the parser would drop empty values. A rule without a condition
// that its author meant it to have would match too much.
type ruleAddCmd struct {
	dataFlags
	Name      string `arg:"" help:"Name of the rule: lowercase letters, digits, dots, hyphens and underscores."`
	Direction string `enum:"incoming,outgoing,both" default:"incoming" help:"Mail that the rule applies to: incoming, outgoing or both. Mail between local accounts is both incoming and outgoing."`

	Client     []string `sep:"none" help:"Match the client's IP address, or its network such as 192.0.2.0/24." placeholder:"NETWORK"`
	HELO       []string `sep:"none" name:"helo" help:"Match the name that the client gave in HELO or EHLO." placeholder:"PATTERN"`
	TLS        *string  `enum:"yes,no" name:"tls" help:"Match connections with or without TLS." placeholder:"yes|no"`
	Account    []string `sep:"none" help:"Match the account that sends. The direction must be outgoing or both." placeholder:"PATTERN"`
	Sender     []string `sep:"none" help:"Match the envelope sender, or <> for a bounce. For the From field, use --header." placeholder:"PATTERN"`
	Recipient  []string `sep:"none" help:"Match an envelope recipient. It cannot be combined with --header, --attachment, --larger, --spam or --junk." placeholder:"PATTERN"`
	Header     []string `sep:"none" help:"Match a header field. Each field name is a separate condition. Commas are part of the pattern." placeholder:"'FIELD: PATTERN'"`
	Attachment []string `sep:"none" help:"Match the file name of an attachment." placeholder:"PATTERN"`
	Larger     *size    `help:"Match messages larger than this, such as 10M." placeholder:"SIZE"`
	Spam       []string `sep:"none" help:"Match spam by its reason, such as dnsbl, dmarc or rspamd, or * for any." placeholder:"REASON"`

	Allow  bool    `xor:"action" help:"Skip the later rules. This never permits relaying or skips the virus check."`
	Reject *string `xor:"action" help:"Reject the mail with this reply." placeholder:"TEXT"`
	Junk   bool    `xor:"action" help:"File the mail in Junk. Only for incoming mail."`

	LogOnly bool   `help:"Only log and count the matches, to try the rule on live mail."`
	Before  string `help:"Put the rule before this one, instead of last." placeholder:"NAME"`
	Replace bool   `help:"Replace the rule if it exists, in the same place. Give all its options again."`
}

func (*ruleAddCmd) Help() string {
	return `A rule needs at least one condition, and one of --allow, --reject and --junk. All of its
conditions must match. To give a condition several values, of which one must match, repeat the flag or
separate the values with commas. A pattern matches the whole decoded text in any letter case. An
asterisk stands for any text, unless a backslash precedes it.

Rules are tried in order, first for each recipient and then for the message, and the first match decides.

  covey rule add no-programs --attachment '*.exe,*.js' --reject 'We do not accept programs'
  covey rule add lottery --header 'Subject: *you have won*' --junk`
}

func (c *ruleAddCmd) Run(ctx context.Context, io stdio) error {
	rule, err := c.rule()
	if err != nil {
		return err
	}
	change, err := call(ctx, c.dataFlags, ops.RuleAdd, admin.RuleRequest{Rule: rule, Before: c.Before, Replace: c.Replace})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(change)
	}
	fmt.Fprintf(io.out, "rule %s saved for %s: %s\n", change.Name, directionText(change.Direction), actionText(change.Action, change.Text, change.LogOnly))
	for _, note := range change.Notes {
		io.warn("%s", c.advice(note))
	}
	return nil
}

func (c *ruleAddCmd) rule() (admin.Rule, error) {
	r := admin.Rule{Name: c.Name, Direction: c.Direction, LogOnly: c.LogOnly}
	r.RuleConditions = admin.RuleConditions{
		Clients:     c.Client,
		HELO:        c.HELO,
		Accounts:    c.Account,
		Senders:     c.Sender,
		Recipients:  c.Recipient,
		Headers:     c.Header,
		Attachments: c.Attachment,
		Spam:        c.Spam,
	}
	if c.TLS != nil {
		r.TLS = *c.TLS
	}
	if c.Larger != nil {
		if *c.Larger <= 0 {
			return r, usageError("--larger requires a size above 0")
		}
		r.Larger = int64(*c.Larger)
	}
	switch {
	case c.Allow:
		r.Action = "allow"
	case c.Junk:
		r.Action = "junk"
	case c.Reject != nil:
		r.Action = "reject"
		r.Text = *c.Reject
	default:
		return r, usageError("a rule needs an action: --allow, --reject TEXT or --junk")
	}
	return r, nil
}

func directionText(direction string) string {
	if direction == "both" {
		return "incoming and outgoing mail"
	}
	return direction + " mail"
}

// actionText returns a phrase such as `reject "Not allowed" (log only)`.
func actionText(action, reply string, logOnly bool) string {
	if reply != "" {
		action += " " + strconv.Quote(reply)
	}
	if logOnly {
		action += " (log only)"
	}
	return action
}

type ruleListCmd struct{ dataFlags }

func (*ruleListCmd) Help() string {
	return "Long lists of values are shortened, except with --json. A count starts when the rule is added or replaced, and a node's share of it is lost when that node restarts."
}

func (c *ruleListCmd) Run(ctx context.Context, io stdio) error {
	const maxValues = 3
	list, err := call(ctx, c.dataFlags, ops.RuleList, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(list)
	}
	if list.Incomplete {
		io.warn("%s", c.advice("the counts are incomplete, because a node did not report its matches; see `covey status`"))
	}
	var rows [][]string
	for _, r := range list.Rules {
		conditions := ruletext.Conditions(r.RuleConditions, maxValues)
		rows = append(rows, []string{r.Name, r.Direction, fmt.Sprint(r.Matches), conditions, actionText(r.Action, r.Text, r.LogOnly)})
	}
	return io.table("name direction matches conditions action", rows)
}

type ruleRemoveCmd struct {
	dataFlags
	Name string `arg:"" help:"Name of the rule."`
}

func (c *ruleRemoveCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.RuleRemove, admin.Name{Name: c.Name})
	return done(io, c.dataFlags, err, "rule "+c.Name+" removed")
}

// maxTestMessage fits in admin.MaxRequest in base64.
const maxTestMessage = 5 << 20

type ruleTestCmd struct {
	dataFlags
	File    string   `arg:"" optional:"" help:"File with a message of up to 5 MiB, or - for standard input. Without it, only the envelope is tested."`
	From    string   `aliases:"sender" help:"Envelope sender, or <> for a bounce (default: the message's Return-Path or From)." placeholder:"ADDRESS"`
	To      []string `aliases:"recipient" help:"Envelope recipient (default: a local address that no rule names)." placeholder:"ADDRESS"`
	Account string   `help:"Account that sends the message, which makes it outgoing." placeholder:"ADDRESS"`
	Client  string   `help:"IP address of the client." placeholder:"IP"`
	HELO    string   `name:"helo" help:"Name that the client gave in HELO or EHLO." placeholder:"NAME"`
	TLS     string   `name:"tls" enum:"yes,no" default:"no" help:"Whether the connection uses TLS." placeholder:"yes|no"`
	Spam    string   `help:"Treat the message as spam for this reason, such as dnsbl." placeholder:"REASON"`
}

func (c *ruleTestCmd) Run(ctx context.Context, io stdio) error {
	q := admin.RuleQuery{From: c.From, To: c.To, Account: c.Account, Client: c.Client, HELO: c.HELO, TLS: c.TLS == "yes", Spam: c.Spam}
	if c.File != "" {
		message, err := io.readBytes(c.File, maxTestMessage)
		if err != nil {
			return err
		}
		if len(message) == 0 {
			return fmt.Errorf("%s is empty", inputName(c.File))
		}
		q.Message = message
	}
	result, err := call(ctx, c.dataFlags, ops.RuleTest, q)
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(result)
	}
	if len(result.Matches) == 0 {
		fmt.Fprintln(io.out, "no rule matches")
	}
	for _, m := range result.Matches {
		target := "the message"
		if m.Recipient != "" {
			target = "recipient " + m.Recipient
		}
		fmt.Fprintf(io.out, "rule %s matches %s: %s\n", m.Rule, target, actionText(m.Action, m.Text, m.LogOnly))
	}
	if len(c.To) == 0 {
		fmt.Fprintln(io.out, "rules that name recipients were not tested; specify --to")
	}
	_, err = fmt.Fprintln(io.out, "outcome:", result.Outcome)
	return err
}
