package console

import (
	"slices"
	"strconv"
	"time"

	"github.com/covey-mail/covey/backup"
)

// A retentionField is one rule in the form for the retention of backups: a number and a unit.
type retentionField struct {
	Name, Label string
	Count, Unit string
	Units       []string
}

// A retentionRule ties a field of the form to a period of a backup.Retention.
type retentionRule struct {
	name, label string
	age         *time.Duration
}

func retentionRules(r *backup.Retention) []retentionRule {
	return []retentionRule{
		{"keep_all", "Keep every backup for", &r.All},
		{"keep_daily", "Keep one backup per day for", &r.Daily},
		{"keep_weekly", "Keep one backup per week for", &r.Weekly},
	}
}

func retentionFields(r backup.Retention) (fields []retentionField) {
	for _, rule := range retentionRules(&r) {
		n, unit := backup.SplitAge(*rule.age)
		f := retentionField{Name: rule.name, Label: rule.label, Count: strconv.FormatInt(n, 10), Unit: unit.Name + "s"}
		for _, u := range backup.AgeUnits() {
			if u.Length >= time.Hour || u == unit { // the CLI can set shorter periods
				f.Units = append(f.Units, u.Name+"s")
			}
		}
		fields = append(fields, f)
	}
	return fields
}

// retention returns r with the rules that were edited in the submitted form.
func (v *request) retention(r backup.Retention) (backup.Retention, error) {
	units := backup.AgeUnits()
	for _, rule := range retentionRules(&r) {
		if !shownForm(v.r.PostForm).edited(rule.name, rule.name+"_unit") {
			continue
		}
		i := slices.IndexFunc(units, func(u backup.AgeUnit) bool { return u.Name+"s" == v.field(rule.name+"_unit") })
		n, err := strconv.ParseInt(v.field(rule.name), 10, 64)
		if i < 0 || err != nil || n < 0 || time.Duration(n) > backup.MaxRetention/units[i].Length {
			return r, invalid("“" + rule.label + "” needs a whole number, from 0 up to 100 years.")
		}
		*rule.age = time.Duration(n) * units[i].Length
	}
	return r, nil
}
