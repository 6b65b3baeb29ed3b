// Command apidiff fails if an importable package has changed incompatibly between two source trees:
//
//	go run ./test/apidiff RELEASED CURRENT
//
// It uses golang.org/x/exp/apidiff. Unlike that module's command, it compiles neither tree, and it
// compares the members of the internal types that exported declarations lead to, even if their
// package has moved.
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
	if changes := incompatibleChanges(released, current, moved); len(changes) > 0 {
		return fmt.Errorf("incompatible changes:\n%s", strings.Join(changes, "\n"))
	}
	fmt.Println("apidiff: all released packages are compatible")
	return nil
}
