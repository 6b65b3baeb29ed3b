package ical

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// A Component is a VCALENDAR or a part of one. Callers may build one, and may change Lines and
// Children directly. All names are in uppercase.
type Component struct {
	Name     string
	Lines    []*Line // the properties, without BEGIN and END
	Children []*Component

	begin, end string // the source of these lines, if the component was parsed
}

// NewCalendar returns a VCALENDAR with the required properties.
func NewCalendar() *Component {
	cal := &Component{Name: "VCALENDAR"}
	cal.Add("VERSION", "2.0")
	cal.Add("PRODID", "-//Covey//Calendar//EN")
	return cal
}

// Line returns the first property with a name, or nil.
func (c *Component) Line(name string) *Line {
	for l := range c.All(name) {
		return l
	}
	return nil
}

// All yields the properties with a name.
func (c *Component) All(name string) iter.Seq[*Line] {
	return func(yield func(*Line) bool) {
		for _, l := range c.Lines {
			if l.Name == name && !yield(l) {
				return
			}
		}
	}
}

// Components yields the children with one of the names.
func (c *Component) Components(names ...string) iter.Seq[*Component] {
	return func(yield func(*Component) bool) {
		for _, child := range c.Children {
			if slices.Contains(names, child.Name) && !yield(child) {
				return
			}
		}
	}
}

// Add appends a property. The value is treated as by Line.SetValue.
func (c *Component) Add(name, value string) *Line {
	l := &Line{Name: name}
	l.SetValue(value)
	c.Lines = append(c.Lines, l)
	return l
}

// Ensure returns the first property with a name, after adding an empty one if there is none.
func (c *Component) Ensure(name string) *Line {
	if l := c.Line(name); l != nil {
		return l
	}
	return c.Add(name, "")
}

// Remove removes all properties with one of the names.
func (c *Component) Remove(names ...string) {
	c.Lines = slices.DeleteFunc(c.Lines, func(l *Line) bool { return slices.Contains(names, l.Name) })
}

// Clone returns a copy that can be edited without changing c.
func (c *Component) Clone() *Component {
	clone := &Component{Name: c.Name, begin: c.begin, end: c.end}
	for _, l := range c.Lines {
		clone.Lines = append(clone.Lines, new(*l))
	}
	for _, child := range c.Children {
		clone.Children = append(clone.Children, child.Clone())
	}
	return clone
}

// walk calls f for each property of c and its descendants.
func (c *Component) walk(f func(*Line)) {
	for _, l := range c.Lines {
		f(l)
	}
	for _, child := range c.Children {
		child.walk(f)
	}
}

// Encode returns the component as text. Parsed lines keep their bytes. New and edited lines are
// folded, and end with CRLF.
func (c *Component) Encode() []byte { return []byte(c.text()) }

func (c *Component) text() string {
	var b strings.Builder
	c.encode(&b)
	return b.String()
}

func (c *Component) encode(b *strings.Builder) {
	b.WriteString(cmp.Or(c.begin, "BEGIN:"+c.Name+"\r\n"))
	written := 0
	for _, l := range c.Lines {
		for ; written < min(l.after, len(c.Children)); written++ {
			c.Children[written].encode(b)
		}
		l.encode(b)
	}
	for _, child := range c.Children[written:] {
		child.encode(b)
	}
	b.WriteString(cmp.Or(c.end, "END:"+c.Name+"\r\n"))
}
