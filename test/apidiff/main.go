// Command apidiff fails if an importable package has changed incompatibly between two source trees:
//
//	go run ./test/apidiff RELEASED CURRENT
//
// It uses golang.org/x/exp/apidiff. Unlike that module's command, it compiles neither tree, and it
// follows a released type that has become an alias. An internal type that appears in a signature but
// has no exported alias is compared by name only.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
}

func run(dirs []string) error {
	if len(dirs) != 2 {
		return errors.New("usage: apidiff RELEASED CURRENT")
	}
	released, err := load(dirs[0])
	if err != nil {
		return err
	}
	current, err := load(dirs[1])
	if err != nil {
		return err
	}
	if changes := incompatibleChanges(released, current); len(changes) > 0 {
		return fmt.Errorf("incompatible changes:\n%s", strings.Join(changes, "\n"))
	}
	fmt.Printf("apidiff: all %d released packages are compatible\n", len(released))
	return nil
}
