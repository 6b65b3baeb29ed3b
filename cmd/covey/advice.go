package main

import (
	"regexp"
	"strings"

	"github.com/alecthomas/kong"
)

// suggestedCommand matches a suggestion to run a command that acts on a node. Without backquotes,
// the end of a command is known only if it has no arguments other than flags and placeholders.
var suggestedCommand = regexp.MustCompile(
	"`covey (?:alias|audit|backup|check|cluster|deleted|domain|junk|mail|node|passwd|queue|rule|secret list|sending|spam|status|trace|undelete|user)\\b[^`\n]*(?:` on (?:it|each|node|that|the standby|the other|the node)\\b)?" +
		`|\bcovey (?:status|queue (?:list|release)|backup set|cluster (?:recover|give-up)|restore --lost-shards|domain add DOMAIN|user set ADDRESS)\b(?: --[a-z-]+| [A-Z]+\b)*`)

// advice adds --data and --config, if they were given, to the commands that text suggests. Pasted
// without them, a command would act on the standard node, which may be production.
func (f dataFlags) advice(text string) string {
	flags := ""
	if f.Config != "" {
		flags += " --config " + shellQuote(absolute(f.Config))
	}
	if f.Data != "" {
		flags += " --data " + shellQuote(absolute(f.Data))
	}
	return suggestedCommand.ReplaceAllStringFunc(text, func(command string) string {
		forOtherNode := strings.Contains(command, "` on ")
		if forOtherNode || strings.Contains(command, " --data") || strings.Contains(command, " --config") {
			return command
		}
		return command + flags
	})
}

// errorAdvice applies dataFlags.advice to the error of a command, if the command has those flags.
func errorAdvice(command *kong.Node, err error) string {
	if c, ok := command.Target.Addr().Interface().(interface{ advice(string) string }); ok {
		return c.advice(err.Error())
	}
	return err.Error()
}
