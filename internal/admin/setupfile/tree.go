package setupfile

import (
	"errors"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
)

// A value is a TOML value with its line, which the library's decoder does not keep. All spellings of a
// table have the kind unstable.Table, and all spellings of an array unstable.Array.
type value struct {
	kind   unstable.Kind
	line   int
	text   string            // of a scalar
	items  []*value          // of an array
	fields map[string]*value // of a table
}

func newTable(line int) *value {
	return &value{kind: unstable.Table, line: line, fields: make(map[string]*value)}
}

// parseTree returns the top-level table of a file, or nil after adding a problem.
func parseTree(text []byte, problems *Problems) *value {
	b := treeBuilder{}
	for offset, c := range text {
		if c == '\n' {
			b.newlines = append(b.newlines, offset)
		}
	}
	// The parser checks only the syntax. The decoder also rejects keys that are defined twice.
	if err := toml.Unmarshal(text, new(map[string]any)); err != nil {
		line := 1
		if decodeErr, ok := errors.AsType[*toml.DecodeError](err); ok {
			line, _ = decodeErr.Position()
		}
		problems.Add(line, "invalid TOML: %.200s", strings.TrimPrefix(err.Error(), "toml: "))
		return nil
	}
	root := newTable(1)
	current := root
	var parser unstable.Parser
	parser.Reset(text)
	for parser.NextExpression() {
		switch n := parser.Expression(); n.Kind {
		case unstable.KeyValue:
			b.assign(current, n)
		case unstable.Table:
			parent, key, line := b.descend(root, n)
			current = parent.child(key, line)
		case unstable.ArrayTable:
			parent, key, line := b.descend(root, n)
			current = parent.appendTable(key, line)
		}
	}
	return root
}

// A treeBuilder converts the expressions of a valid file.
type treeBuilder struct {
	newlines []int // their offsets
}

func (b *treeBuilder) lineOf(n *unstable.Node) int {
	before, _ := slices.BinarySearch(b.newlines, int(n.Raw.Offset))
	return before + 1
}

// descend follows a dotted key, and returns its last part and the table that holds it.
func (b *treeBuilder) descend(table *value, n *unstable.Node) (parent *value, key string, line int) {
	for parts := n.Key(); parts.Next(); {
		key = string(parts.Node().Data)
		line = b.lineOf(parts.Node())
		if !parts.IsLast() {
			table = table.child(key, line)
		}
	}
	return table, key, line
}

func (b *treeBuilder) assign(table *value, n *unstable.Node) {
	parent, key, line := b.descend(table, n)
	parent.fields[key] = b.convert(n.Value(), line)
}

// convert uses the line of the enclosing value for the nodes that have no position.
func (b *treeBuilder) convert(n *unstable.Node, line int) *value {
	if n.Raw.Length > 0 {
		line = b.lineOf(n)
	}
	switch n.Kind {
	case unstable.InlineTable:
		table := newTable(line)
		for children := n.Children(); children.Next(); {
			b.assign(table, children.Node())
		}
		return table
	case unstable.Array:
		array := &value{kind: unstable.Array, line: line}
		for children := n.Children(); children.Next(); {
			array.items = append(array.items, b.convert(children.Node(), line))
		}
		return array
	}
	return &value{kind: n.Kind, line: line, text: string(n.Data)}
}

// child returns the table with a key, and creates it if necessary. The key of an array of tables stands
// for the last of them.
func (v *value) child(key string, line int) *value {
	if v.fields[key] == nil {
		v.fields[key] = newTable(line)
	}
	child := v.fields[key]
	if child.kind == unstable.Array {
		return child.items[len(child.items)-1]
	}
	return child
}

func (v *value) appendTable(key string, line int) *value {
	if v.fields[key] == nil {
		v.fields[key] = &value{kind: unstable.Array, line: line}
	}
	table := newTable(line)
	v.fields[key].items = append(v.fields[key].items, table)
	return table
}
