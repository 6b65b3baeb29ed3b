package setupfile

import (
	"errors"

	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/node/admin"
)

// readRule reads a [[rule]] table, whose keys are those of the API. The node validates the rule.
func readRule(t *table) Field[admin.Rule] {
	t.require("name")
	t.require("action")
	anyText := fromString(func(s string) (string, error) { return s, nil })
	values := func(key string) (texts []string) {
		for _, f := range list(t, key, anyText) {
			texts = append(texts, f.Value)
		}
		return texts
	}
	name := field(t, "name", anyText)
	r := admin.Rule{
		Name:      name.Value,
		Direction: field(t, "direction", anyText).Value,
		RuleConditions: admin.RuleConditions{
			Clients:     values("clients"),
			HELO:        values("helo"),
			TLS:         field(t, "tls", yesOrNo).Value,
			Accounts:    values("accounts"),
			Senders:     values("senders"),
			Recipients:  values("recipients"),
			Headers:     values("headers"),
			Attachments: values("attachments"),
			Larger:      field(t, "larger", fromScalar(parseLarger)).Value,
			Spam:        values("spam"),
		},
		Action:  field(t, "action", anyText).Value,
		Text:    field(t, "text", anyText).Value,
		LogOnly: field(t, "log_only", boolean).Value,
	}
	return Field[admin.Rule]{r, name.Line}
}

func yesOrNo(v *value) (string, error) {
	yes, err := boolean(v)
	if yes {
		return "yes", err
	}
	return "no", err
}

// parseLarger rejects 0, which would drop the condition without notice.
func parseLarger(s string) (int64, error) {
	size, err := bytesize.Parse(s)
	if err == nil && size == 0 {
		return 0, errors.New("expected a size above 0")
	}
	return size, err
}
