package ical

// maxDepth limits the nesting of components. The deepest in use is the location of an alarm, at 4.
const maxDepth = 10

// A Nesting matches the BEGIN and END lines of a file. The zero value is outside any component.
type Nesting struct {
	names [maxDepth]string // of the open components, outermost first
	depth int
}

// Current returns the name of the innermost open component, or "".
func (n *Nesting) Current() string {
	if n.depth == 0 {
		return ""
	}
	return n.names[n.depth-1]
}

// Begin opens a component. It returns false if that would nest too deeply.
func (n *Nesting) Begin(name string) bool {
	if n.depth == maxDepth {
		return false
	}
	n.names[n.depth] = name
	n.depth++
	return true
}

// End closes the innermost component. It returns false unless that has the given name.
func (n *Nesting) End(name string) bool {
	if n.depth == 0 || n.Current() != name {
		return false
	}
	n.depth--
	return true
}
