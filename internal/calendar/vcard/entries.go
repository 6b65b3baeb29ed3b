package vcard

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// maxEntries limits the addresses or numbers in Fields. The others stay in the card.
const maxEntries = 100

// appleLabel holds the label of the other property in its group.
const appleLabel = "X-ABLABEL"

// typeLabels are the labels whose words are values of TYPE. The first that applies is shown.
var typeLabels = []string{"cell", "home fax", "work fax", "fax", "pager", "main", "home", "work", "other"}

// canonicalLabel maps Apple's and Google's spellings of the standard labels to ours.
func canonicalLabel(label string) string {
	label = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(label), "_$!<"), ">!$_")
	key := strings.ToLower(spaceRemover.Replace(label))
	if key == "mobile" {
		return "cell"
	}
	for _, known := range typeLabels {
		if key == spaceRemover.Replace(known) {
			return known
		}
	}
	return label
}

func (p Property) inGroup(group string) bool { return group != "" && strings.EqualFold(p.Group, group) }

func (c *Card) labelIndex(group string) int {
	return slices.IndexFunc(c.Properties, func(p Property) bool { return p.Name == appleLabel && p.inGroup(group) })
}

func (c *Card) label(p Property) string {
	if i := c.labelIndex(p.Group); i >= 0 && c.Properties[i].Value != "" {
		return canonicalLabel(c.Properties[i].Text())
	}
	types := p.Param("TYPE")
	for _, label := range typeLabels {
		first, second, _ := strings.Cut(label, " ")
		if containsFold(types, first) && containsFold(types, cmp.Or(second, first)) {
			return label
		}
	}
	return ""
}

func (c *Card) setLabel(i int, label string) {
	p := c.Properties[i].without(nil, typeLabels)
	if old := c.labelIndex(p.Group); old >= 0 {
		c.Properties[old] = Property{} // setEntries removes it
	}
	switch {
	case slices.Contains(typeLabels, label):
		p.params += ";TYPE=" + strings.ToUpper(strings.ReplaceAll(label, " ", ","))
	case label != "":
		p.Group = cmp.Or(p.Group, c.groupNamer()())
		c.Properties = append(c.Properties, Property{Group: p.Group, Name: appleLabel, Value: Escape(label)})
	}
	c.Properties[i] = p
}

// groupNamer returns a function that returns group names which c does not use.
func (c *Card) groupNamer() func() string {
	used := make(map[string]bool)
	for _, p := range c.Properties {
		used[strings.ToLower(p.Group)] = true
	}
	n := 0
	return func() string {
		for {
			n++
			if name := "item" + strconv.Itoa(n); !used[name] {
				return name
			}
		}
	}
}

// entries returns the labeled values of EMAIL, TEL or ADR. Those of ADR are escaped.
func (c *Card) entries(name string) (list []Entry) {
	indexes := c.ranked(name)
	for _, i := range indexes[:min(len(indexes), maxEntries)] {
		p := c.Properties[i]
		e := Entry{Label: c.label(p), Value: p.plain()}
		if name == "ADR" {
			e.Value = postalOf(p.Parts(';')).value()
		}
		list = append(list, e)
	}
	return list
}

// pair returns, for each wanted entry, the index of the old one that it was edited from, or -1.
func pair(old, want []Entry) []int {
	from := slices.Repeat([]int{-1}, len(want))
	taken := make([]bool, len(old))
	for _, same := range []func(a, b Entry) bool{
		func(a, b Entry) bool { return a == b },
		func(a, b Entry) bool { return a.Value == b.Value },
		func(a, b Entry) bool { return a.Label == b.Label },
	} {
		for i := range want {
			for j := range old {
				if from[i] < 0 && !taken[j] && same(old[j], want[i]) {
					from[i] = j
					taken[j] = true
				}
			}
		}
	}
	return from
}

// setEntries edits the lines in place, so that they keep the parameters which are not shown.
func (c *Card) setEntries(name string, want []Entry) {
	old, indexes := c.entries(name), c.ranked(name)
	if slices.Equal(old, want) {
		return
	}
	want = slices.DeleteFunc(slices.Clone(want), func(e Entry) bool { return strings.Trim(e.Value, "; ") == "" })
	var order []int
	for n, from := range pair(old, want) {
		i, was := len(c.Properties), Entry{}
		if from >= 0 {
			i, was = indexes[from], old[from]
		} else {
			c.Properties = append(c.Properties, c.newEntry(name))
		}
		if was.Value != want[n].Value {
			c.Properties[i] = c.Properties[i].withEntry(want[n].Value)
		}
		if was.Label != want[n].Label {
			c.setLabel(i, canonicalLabel(want[n].Label))
		}
		order = append(order, i)
	}
	for _, i := range indexes[:len(old)] {
		if !slices.Contains(order, i) {
			c.clearEntry(i)
		}
	}
	c.reorder(order)
	c.remove("")
}

func (c *Card) newEntry(name string) Property {
	if name == "EMAIL" && !c.isVersion4() {
		return Property{Name: name, params: ";TYPE=INTERNET"}
	}
	return Property{Name: name}
}

func (p Property) withEntry(value string) Property {
	if p.Param("VALUE") != nil || p.Param("LABEL") != nil { // a URI, or the old address as printed
		p = p.without([]string{"VALUE", "LABEL"}, nil)
	}
	if p.Name != "ADR" {
		value = Escape(value)
	}
	return p.WithValue(value)
}

// isAnnotation reports whether p only describes another property in its group.
func (p Property) isAnnotation() bool { return p.Name == appleLabel || p.Name == "X-ABADR" }

// clearEntry blanks a property, and its annotations unless another property shares them.
func (c *Card) clearEntry(i int) {
	group := c.Properties[i].Group
	c.Properties[i] = Property{}
	if slices.ContainsFunc(c.Properties, func(p Property) bool { return p.inGroup(group) && !p.isAnnotation() }) {
		return
	}
	for j, p := range c.Properties {
		if p.inGroup(group) {
			c.Properties[j] = Property{}
		}
	}
}

// reorder makes the properties at the given indexes rank in that order.
func (c *Card) reorder(order []int) {
	byRank := func(a, b int) int { return cmp.Or(c.Properties[a].Rank()-c.Properties[b].Rank(), a-b) }
	if slices.IsSortedFunc(order, byRank) {
		return
	}
	old := slices.Clone(c.Properties)
	for n, i := range slices.Sorted(slices.Values(order)) {
		p := old[order[n]]
		if n > 0 && p.Rank() != Unranked {
			p = p.without([]string{"PREF"}, []string{"PREF"})
		}
		c.Properties[i] = p
	}
}
