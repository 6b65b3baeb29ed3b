package main

// A usageError reports a command line that parses but is invalid. Like a parse error, it causes
// exit status 2.
type usageError string

func (e usageError) Error() string { return string(e) }
