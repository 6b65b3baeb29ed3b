package aliasfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
)

// parseAlias parses "name: target, target".
func (p *parser) parseAlias(e *Entry, text string) error {
	m := aliasLine.FindStringSubmatch(text)
	if m == nil {
		e.Name = text
		return errors.New(`expected "name: targets"; if this is not an aliases file, specify --format`)
	}
	if err := p.setName(e, m[1]); err != nil {
		return err
	}
	return p.addTargets(e, m[2])
}

var virtualLine = regexp.MustCompile(`^((?:` + quoted + `|[^\s\p{Z}])*)(.*)$`)

// parseVirtual parses "address target, target".
func (p *parser) parseVirtual(e *Entry, text string) error {
	m := virtualLine.FindStringSubmatch(text)
	name, targets := m[1], m[2]
	if strings.HasPrefix(name, "/") {
		e.Name = name
		return errors.New("regular expressions are not supported")
	}
	if a, err := ParseAddress("@" + name); err == nil && strings.Contains(name, ".") {
		e.Declares = a.Domain
	}
	if err := p.setName(e, name); err != nil {
		return err
	}
	return p.addTargets(e, targets)
}

func (p *parser) addTargets(e *Entry, text string) error {
	targets, syntaxErr := splitTargets(text) // reported last, because any text can follow a pipe or error:
	for _, t := range targets {
		if err := p.addTarget(e, unquote(t)); err != nil {
			return err
		}
	}
	return syntaxErr
}

func (p *parser) addTarget(e *Entry, text string) error {
	const include = ":include:"
	text = strings.TrimPrefix(text, `\`) // sendmail's mark for a mailbox
	starts := func(prefix string) bool { return strings.EqualFold(text[:min(len(text), len(prefix))], prefix) }
	switch {
	case text == "":
		return errors.New("a target is empty")
	case starts(include):
		return p.include(e, strings.Trim(text[len(include):], " \t\""))
	case starts("|"):
		return fmt.Errorf("%.80q is a pipe, and Covey does not run programs; let the program fetch the mail from an account", text)
	case text == "/dev/null", starts(":blackhole:"):
		return errors.New("an alias cannot discard mail; use an account with a filter, or remove the line to reject the mail")
	case starts("/"):
		return fmt.Errorf("%.80q is a file, and Covey does not deliver to files; use an account", text)
	case starts("error:"), starts(":fail:"), starts(":defer:"):
		return errors.New("an alias cannot return an error; Covey rejects unknown addresses unless their domain has a catch-all")
	case strings.Contains(text, "@") && strings.HasSuffix(strings.ToUpper(text), ".REDIRECT"): // sendmail's FEATURE(redirect)
		return errors.New("an alias cannot tell senders a new address; remove .REDIRECT to forward the mail")
	case p.targets == maxTargets:
		return fmt.Errorf("the table has more than %d targets; split it", maxTargets)
	case strings.HasSuffix(text, ":"):
		return fmt.Errorf("%.80q is not a target; if it starts a new entry, remove the space before it", text)
	}
	to, err := p.address(text)
	if err != nil {
		return err
	}
	if p.Format != Aliases {
		to.Local, err = substitute(to.Local, e.Address)
	} else if to.Local == "" {
		err = fmt.Errorf("%.80q has no name before the @", text)
	}
	p.targets++
	e.Targets = append(e.Targets, to)
	return err
}

var placeholder = regexp.MustCompile(`%[0-9]`)

// substitute returns the local part of a target. Postfix's @DOMAIN and sendmail's %1 keep that of the
// recipient. sendmail's %3 is the +detail, which every address in Covey accepts anyway.
func substitute(local string, from covey.Address) (string, error) {
	local = strings.TrimSuffix(local, "%3")
	switch {
	case local == "" || local == "%1":
		return from.Local, nil
	case placeholder.MatchString(local):
		return "", fmt.Errorf("cannot rewrite addresses to %q; only %%1 as the whole name is supported", local)
	}
	return local, nil
}

// include adds the targets in a file, each line of which is like the right side of an alias.
func (p *parser) include(e *Entry, path string) error {
	const maxDepth = 10
	const minBytes = 512 // counted for each file, which limits their number
	switch {
	case slices.Contains(p.including, path), len(p.including) == maxDepth:
		return fmt.Errorf("%.200q includes itself or is nested too deeply", path)
	case p.includedBytes > MaxBytes:
		return errors.New("the included files are too large in total; split the table")
	}
	b, err := p.Include(path)
	p.includedBytes += max(len(b), minBytes)
	if err != nil {
		return fmt.Errorf("cannot read the included file: %w", err)
	}
	text, err := decode(b)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	p.including = append(p.including, path)
	defer func() { p.including = p.including[:len(p.including)-1] }()
	for i, raw := range strings.Split(text, "\n") {
		if err := p.addTargets(e, stripComment(raw)); err != nil {
			return fmt.Errorf("%s, line %d: %w", path, i+1, err)
		}
	}
	return nil
}
