package mailrule

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/covey-mail/covey"
)

// A Table is an ordered list of valid rules. It is immutable. A nil Table is empty.
type Table struct {
	rules   []Rule
	program func() *program // compiled on first use, because a replay of the log creates many tables
}

// NewTable returns a table that owns the given rules, or nil if there are none.
func NewTable(rules []Rule) *Table {
	if len(rules) == 0 {
		return nil
	}
	return &Table{rules, sync.OnceValue(func() *program { return compile(rules) })}
}

// Rules returns the rules in order. The caller may change the list, but not the rules' conditions.
func (t *Table) Rules() []Rule {
	if t == nil {
		return nil
	}
	return slices.Clone(t.rules)
}

// CheckLimits returns a covey.Limit error if the table has too many rules or values.
func (t *Table) CheckLimits() error {
	rules := t.Rules()
	if len(rules) > MaxRules {
		return covey.Errorf(covey.Limit, "there can be at most %d rules; one rule can have many values", MaxRules)
	}
	total := 0
	for _, r := range rules {
		total += len(r.values())
	}
	if total > MaxTableValues {
		return covey.Errorf(covey.Limit, "the rules would have %d values in all, and the limit is %d", total, MaxTableValues)
	}
	return nil
}

// An input names the text that a condition examines: one of these, or a field name followed by a colon.
type input string

const (
	inputClient     input = "client"
	inputHELO       input = "helo"
	inputAccount    input = "account"
	inputSender     input = "sender"
	inputRecipient  input = "recipient"
	inputAttachment input = "attachment"
	inputSpam       input = "spam"
)

func (in input) isField() bool { return strings.HasSuffix(string(in), ":") }

// A program is a compiled table. Its conditions, apart from TLS and size, are numbered, so that one
// lookup of an input finds those of all rules.
type program struct {
	conditions [][]int // by rule
	inputs     []input // by condition
	indexes    map[input]*index
	networks   map[netip.Prefix][]int // to conditions
	lengths    []int                  // of the networks' prefixes, without duplicates
	hasFields  bool
}

func compile(rules []Rule) *program {
	p := &program{conditions: make([][]int, len(rules)), indexes: map[input]*index{}, networks: map[netip.Prefix][]int{}}
	for i, r := range rules {
		values := map[input][]string{
			inputClient: r.Clients, inputHELO: r.HELO, inputAccount: r.Accounts, inputSender: r.Senders,
			inputRecipient: r.Recipients, inputAttachment: r.Attachments, inputSpam: r.Spam,
		}
		for _, v := range r.Headers {
			field, pattern := splitHeader(v)
			in := input(field + ":")
			values[in] = append(values[in], pattern)
			p.hasFields = true
		}
		for in, list := range values {
			if len(list) > 0 {
				p.conditions[i] = append(p.conditions[i], p.addCondition(in, list))
			}
		}
	}
	for _, x := range p.indexes {
		x.sort()
	}
	return p
}

// addCondition returns the number of a new condition.
func (p *program) addCondition(in input, values []string) int {
	n := len(p.inputs)
	p.inputs = append(p.inputs, in)
	for _, v := range values {
		if in == inputClient {
			p.addNetwork(v, n)
			continue
		}
		if p.indexes[in] == nil {
			p.indexes[in] = new(index)
		}
		p.indexes[in].add(v, n)
	}
	return n
}

func (p *program) addNetwork(value string, condition int) {
	network, _ := parseNetwork(value)
	p.networks[network] = append(p.networks[network], condition)
	if !slices.Contains(p.lengths, network.Bits()) {
		p.lengths = append(p.lengths, network.Bits())
	}
}

func (p *program) matchClient(ip netip.Addr, matched []bool) {
	for _, bits := range p.lengths {
		network, err := ip.Unmap().Prefix(bits)
		if err != nil {
			continue // an IPv6 length
		}
		for _, condition := range p.networks[network] {
			matched[condition] = true
		}
	}
}
