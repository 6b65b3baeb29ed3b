package main

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/covey-mail/covey/node"
)

const variablePrefix = "COVEY_"

// An environ is a command's environment, in the format of os.Environ. TMPDIR, TZ and the variables
// that child processes inherit still come from the process, where the standard library reads them.
type environ []string

// lookup is like os.LookupEnv.
func (e environ) lookup(name string) (string, bool) {
	for _, entry := range e {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value, true
		}
	}
	return "", false
}

// get is like os.Getenv.
func (e environ) get(name string) string {
	value, _ := e.lookup(name)
	return value
}

// An environSetter is a command that embeds dataFlags.
type environSetter interface{ setEnviron(environ) }

// envName returns the environment variable for a configuration key, given as "table.key".
func envName(path string) string {
	return variablePrefix + strings.ToUpper(strings.ReplaceAll(path, ".", "_"))
}

// knownVariables returns the environment variables of all configuration keys.
func knownVariables() (names []string) {
	_ = eachKey(reflect.ValueOf(new(node.Config)).Elem(), func(path string, _ reflect.Value) error {
		names = append(names, envName(path))
		return nil
	})
	return names
}

// unknownVariables returns a warning for each COVEY_ variable that is not a setting. It skips the
// variables that Kubernetes sets for a service named covey.
func unknownVariables(env environ) (warnings []string) {
	known := knownVariables()
	for _, entry := range env {
		name, _, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, variablePrefix) || strings.Contains(name, "_SERVICE_") || strings.Contains(name, "_PORT") || name == testSegmentVariable {
			continue
		}
		if name == "COVEY_SCENARIOS" { // the nightly tests run commands with it
			continue
		}
		best, distance := nearest(name, known)
		if distance == 0 {
			continue
		}
		// A key without its table is a likelier mistake than several typos.
		key := "_" + strings.TrimPrefix(name, variablePrefix)
		if i := slices.IndexFunc(known, func(k string) bool { return strings.HasSuffix(k, key) }); i >= 0 {
			best = known[i]
		}
		warnings = append(warnings, fmt.Sprintf("ignoring unknown environment variable %s; did you mean %s?", name, best))
	}
	return warnings
}

// nearest returns the known name closest to name, and their edit distance.
func nearest(name string, known []string) (best string, distance int) {
	for _, k := range known {
		if d := editDistance(name, k); best == "" || d < distance {
			best, distance = k, d
		}
	}
	return best, distance
}

// editDistance returns the Levenshtein distance between a and b.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			substitute := diagonal
			if a[i] != b[j] {
				substitute++
			}
			diagonal = row[j+1]
			row[j+1] = min(substitute, row[j]+1, diagonal+1)
		}
	}
	return row[len(b)]
}
