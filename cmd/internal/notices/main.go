// Command notices prints the third-party notices for the programs that its arguments name:
//
//	go run ./cmd/internal/notices ./cmd/covey ./cmd/covey-deliver
//
// For each package that is linked on a released platform, it prints the license and notice files in the
// directories of the package and of its embedded files, and in their parents up to the module's root.
// It fails if a module has no license text. It does not read source file headers or interpret licenses.
package main

import (
	"fmt"
	"os"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "notices:", err)
		os.Exit(1)
	}
}

func run(programs []string) error {
	text, err := generate(".", programs)
	if err != nil {
		return err
	}
	_, err = os.Stdout.WriteString(text)
	return err
}
