package main

import (
	"io"
	"os"
	"strings"

	"github.com/covey-mail/covey/internal/service/brand"
)

// readLogo returns the data URL of the file that a flag names. An empty name removes the logo.
func readLogo(name string) (string, error) {
	if name == "" || strings.HasPrefix(name, "data:") {
		return name, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	content, err := io.ReadAll(io.LimitReader(f, brand.MaxLogo+1)) // the node rejects the extra byte
	return brand.DataURL(content), err
}
