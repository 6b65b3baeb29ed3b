package main

// sidecarCmd remains so that "covey sidecar" is still a valid command.
type sidecarCmd struct{}

// Run prints a deprecation notice and succeeds.
func (sidecarCmd) Run(io stdio) error {
	io.warn("the sidecar command is deprecated and does nothing: the node answers MTA lookups itself")
	return nil
}
