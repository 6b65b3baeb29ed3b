package console

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/node/admin"
)

// rulePages lists and edits the rules for incoming and outgoing mail.
type rulePages struct{}

// A ruleForm adds a rule, or with Replace edits one.
type ruleForm struct {
	admin.RuleRequest
	Others []admin.CountedRule // the rules that it can precede
}

// A ruleField is a condition that has one value per line.
type ruleField struct {
	Name, Label, Help string
	Values            *[]string
}

// Fields returns the conditions that are lists.
func (f *ruleForm) Fields() []ruleField {
	return []ruleField{
		{"senders", "Envelope senders", "Such as *@example.net, or <> for bounces.", &f.Senders},
		{"recipients", "Recipients", "Not with Junk, headers, attachments, size or spam reasons.", &f.Recipients},
		{"headers", "Headers", "Such as Subject: *you have won*. Each field name is a separate condition.", &f.Headers},
		{"attachments", "Attachment names", "Such as *.exe.", &f.Attachments},
		{"clients", "Client IP addresses", "Addresses or networks, such as 192.0.2.0/24.", &f.Clients},
		{"helo", "HELO names", "Such as *.example.net.", &f.HELO},
		{"accounts", "Sending accounts", "For outgoing mail only.", &f.Accounts},
		{"spam", "Spam reasons", "Why the message is spam, or * for any reason.", &f.Spam},
	}
}

// Size returns the size condition without rounding, so that saving the form does not change it.
func (f *ruleForm) Size() string {
	if f.Larger == 0 {
		return ""
	}
	text := bytesize.Format(f.Larger)
	if n, err := bytesize.ParseDecimal(text); err != nil || n != f.Larger {
		return strconv.FormatInt(f.Larger, 10)
	}
	return text
}

func (rulePages) list(v *request) error {
	list, err := call(v, ops.RuleList, admin.Empty{})
	if err != nil {
		return err
	}
	return v.show("rules", "Rules", list)
}

// form shows the rule in the parameter "edit", a new rule that rejects the sender in "block", or an empty rule.
func (rulePages) form(v *request) error {
	list, err := call(v, ops.RuleList, admin.Empty{})
	if err != nil {
		return err
	}
	form := &ruleForm{Others: list.Rules}
	if name := v.field("edit"); name != "" {
		i := ruleIndex(list.Rules, name)
		if i < 0 {
			return covey.Errorf(covey.NotFound, "there is no rule %q", name)
		}
		form.Rule = list.Rules[i].Rule
		form.Replace = true
		form.Others = slices.Delete(list.Rules, i, i+1)
		return v.show("rule", "Edit rule "+name, form)
	}
	if sender := v.field("block"); sender != "" {
		form.RuleRequest = blockingRule(sender, list.Rules)
		form.Direction = v.field("direction")
	}
	return v.show("rule", "New rule", form)
}

func ruleIndex(rules []admin.CountedRule, name string) int {
	return slices.IndexFunc(rules, func(r admin.CountedRule) bool { return r.Name == name })
}

var notInRuleName = regexp.MustCompile(`[^a-z0-9._]+`)

// blockingRule returns a rule with an unused name that rejects one sender. It comes first, because
// an earlier rule could allow the mail.
func blockingRule(sender string, existing []admin.CountedRule) admin.RuleRequest {
	base := "block-" + notInRuleName.ReplaceAllString(strings.ToLower(sender), "-")
	base = base[:min(len(base), mailrule.MaxName-len("-999"))]
	req := admin.RuleRequest{Rule: admin.Rule{Name: base, Action: string(mailrule.Reject), Text: "Mail from this sender is not accepted"}}
	req.Senders = []string{mailrule.Literal(sender)}
	for n := 2; ruleIndex(existing, req.Name) >= 0; n++ {
		req.Name = base + "-" + strconv.Itoa(n)
	}
	if len(existing) > 0 {
		req.Before = existing[0].Name
	}
	return req
}

func (rulePages) save(v *request) error {
	var form ruleForm
	form.Rule = admin.Rule{Name: v.field("name"), Direction: v.field("direction"), Action: v.field("action"), LogOnly: v.checked("log_only")}
	form.Before = v.field("before")
	form.TLS = v.field("tls")
	if name := v.field("edit"); name != "" {
		form.Name = name
		form.Replace = true
	}
	if form.Action == string(mailrule.Reject) {
		form.Text = v.field("text")
	}
	for _, field := range form.Fields() {
		for line := range strings.Lines(v.field(field.Name)) {
			if value := strings.TrimSpace(line); value != "" {
				*field.Values = append(*field.Values, value)
			}
		}
	}
	if size := v.field("larger"); size != "" {
		var err error
		if form.Larger, err = bytesize.ParseDecimal(size); err != nil {
			return invalid(sentence("the size " + err.Error()))
		}
	}
	change, err := call(v, ops.RuleAdd, form.RuleRequest)
	if err != nil {
		return err
	}
	notice := "The rule " + change.Name + " was saved."
	for _, note := range change.Notes {
		notice += " Note: " + note + "."
	}
	return v.done("/rules", notice)
}

func (rulePages) remove(v *request) error {
	name := v.field("name")
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Remove the rule " + name + "?", Button: "Remove rule", Cancel: "/rules", Effects: []string{
			"It stops applying on all nodes immediately.",
		}})
	}
	if _, err := call(v, ops.RuleRemove, admin.Name{Name: name}); err != nil {
		return err
	}
	return v.done("/rules", "The rule "+name+" was removed.")
}
