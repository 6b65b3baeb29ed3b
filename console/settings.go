package console

import (
	"bytes"
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

// A settingField is a setting with its current value.
type settingField struct {
	settings.Setting
	Text string
}

type settingGroup struct {
	Title  string
	Fields []settingField
}

func (v *request) showSettings() error {
	current, err := call(v, ops.ClusterSet, admin.Settings{}) // an empty request changes nothing
	if err != nil {
		return err
	}
	var groups []settingGroup
	values := settings.ValuesOf(current)
	for _, s := range settings.Cluster() {
		i := slices.IndexFunc(groups, func(g settingGroup) bool { return g.Title == s.Group })
		if i < 0 {
			i, groups = len(groups), append(groups, settingGroup{Title: s.Group})
		}
		groups[i].Fields = append(groups[i].Fields, settingField{s, s.Type.Format(values[s.Field()])})
	}
	return v.show("settings", "Settings", struct {
		Groups        []settingGroup
		PendingShards int
	}{groups, current.PendingShards})
}

func (v *request) saveSettings() error {
	result, err := call(v, ops.ClusterSet, admin.Settings{})
	if err != nil {
		return err
	}
	current := settings.ValuesOf(result)
	changes, err := v.changedSettings(current)
	if err != nil {
		return err
	}
	back := v.r.URL.Path // the Spam page has some of the settings too
	c, warn := confirmation{Title: "Change these settings?", Button: "Change settings", Cancel: back}, false
	for _, s := range settings.Cluster() {
		if value, ok := changes[s.Field()]; ok {
			c.Effects = append(c.Effects, s.Label+": from "+cmp.Or(s.Type.Format(current[s.Field()]), "empty")+" to "+cmp.Or(s.Type.Format(value), "empty")+". "+s.Warning)
			warn = warn || s.Warning != ""
		}
	}
	req, err := settings.Decode[admin.Settings](changes)
	switch {
	case err != nil:
		return err
	case len(changes) == 0:
		return v.done(back, "There were no changes to save.")
	case warn && !v.confirmed():
		return v.confirm(c)
	}
	if _, err := call(v, ops.ClusterSet, req); err != nil {
		return err
	}
	return v.done(back, "Changes saved.")
}

// changedSettings returns only the fields that differ from what the form showed. The others may have
// been rounded, may need a higher cluster level, or may have been changed by someone else since.
// It validates every changed field, so that the form can show all problems together.
func (v *request) changedSettings(current settings.Values) (settings.Values, error) {
	changes, status := settings.Values{}, 0
	var rejected []string
	v.fieldProblems = make(map[string]string)
	for _, s := range settings.Cluster() {
		text, shown, now := v.field(s.Name), v.field("shown_"+s.Name), s.Type.Format(current[s.Field()])
		if !v.r.PostForm.Has(s.Name) || text == shown || text == now {
			continue
		}
		if now != shown {
			return nil, userError{http.StatusConflict, "Someone else changed “" + s.Label + "” to " + cmp.Or(now, "empty") + ", so nothing was saved. Open the page again to see the current values."}
		}
		value, err := parseSetting(s, text)
		if err == nil && bytes.Equal(value, current[s.Field()]) { // the same value, written differently
			continue
		}
		if err == nil {
			changes[s.Field()], err = value, v.validateSetting(s, value)
		}
		if err != nil {
			e := v.explain(err)
			v.fieldProblems[s.Name] = e.Text
			rejected, status = append(rejected, "“"+s.Label+"”"), cmp.Or(status, e.Status)
		}
	}
	if rejected != nil {
		return nil, userError{status, "Nothing was saved. Check " + strings.Join(rejected, ", ") + "."}
	}
	return changes, nil
}

func (v *request) validateSetting(s settings.Setting, value []byte) error {
	req, err := settings.Decode[admin.Settings](settings.Values{s.Field(): value})
	if err != nil {
		return err
	}
	return v.s.cfg.Control.ValidateSettings(v.ctx, req)
}

// parseSetting is s.Type.Parse, but reads sizes as the console's other forms do, and requires
// a unit for durations.
func parseSetting(s settings.Setting, text string) ([]byte, error) {
	if s.Type.Unit == "bytes" {
		n, err := parseQuota(cmp.Or(text, s.Default))
		return strconv.AppendInt(nil, n, 10), err
	}
	if n, err := strconv.ParseFloat(text, 64); s.Type.Unit == "seconds" && err == nil && n > 0 { // "10" would be ten seconds
		return nil, invalid("Enter the time with a unit (s, m, h or d), such as " + s.Default + ".")
	}
	value, err := s.Type.Parse(text)
	if err != nil {
		return nil, invalid("“" + s.Label + "” has an invalid value.")
	}
	return value, nil
}

// accountOptions returns the options that the administrator may set, apart from those that have a
// form of their own.
func (v *request) accountOptions(u admin.User) (list []settingField) {
	values := settings.ValuesOf(u)
	for _, s := range settings.Account() {
		ownForm := slices.Contains([]string{"quota", "disabled", "no_second_factor", "no_app_passwords"}, s.Name)
		if !ownForm && (!s.OperatorOnly || v.caller.Role == admin.Operator) {
			list = append(list, settingField{s, s.Type.Format(values[s.Field()])})
		}
	}
	return list
}

func (v *request) setAccountOption() error {
	options, address := settings.Account(), v.field("address")
	i := slices.IndexFunc(options, func(s settings.Setting) bool { return s.Name == v.field("option") })
	if i < 0 {
		return errNoAction
	}
	s := options[i]
	value, err := parseSetting(s, v.field("value"))
	if err != nil {
		return err
	}
	if !v.confirmed() {
		action := settingField{Setting: s}.Action(s.Type.Format(value))
		return v.confirm(confirmation{Title: action + " for " + address + "?", Button: action, Cancel: accountURL("show", address), Effects: []string{cmp.Or(s.Warning, s.Help)}})
	}
	req, err := settings.Decode[admin.UserRequest](settings.Values{s.Field(): value})
	if err != nil {
		return err
	}
	req.Address = address
	return v.updateAccount(req, "show", "Changes saved.")
}

// Action returns the label of the button that turns an account option on or off.
func (f settingField) Action(value string) string {
	if f.Default == "" {
		return f.Label
	}
	return "Turn " + value + " “" + f.Label + "”"
}
