package main

// A usageError is a command line that parses but makes no sense. Like one that does not parse, it
// exits with status 2.
type usageError string

// Error implements error.
func (e usageError) Error() string { return string(e) }
