package directory

import (
	"errors"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
)

func allSamples() []Command {
	return slices.Concat(samples(), recoverySamples(), growSamples(), adminSamples(), consoleSamples(), shareSamples(), referenceSamples(), creatorSamples(), standbySamples(), listSamples(), invitationSamples(),
		exceptionSamples(), creatorIDSamples(), routeSamples(), applicationSamples(), languageSamples(), calendarSamples(), domainSamples(), textSamples(), finalizeSamples(), optionSamples(),
		hostingSamples(), quotaSamples(), mailRuleSamples())
}

// A command that an older node cannot decode would stop that node's replica.
func TestCommandIsNotProposedBelowItsLevel(t *testing.T) {
	clusters := make(map[uint32]local)
	for _, c := range allSamples() {
		level := versionFeatures[c.format().version].Level()
		_, recovers := c.(RecoverCluster)
		_, finalizes := c.(finalizeUpgrade)
		if level == 0 || recovers || finalizes {
			continue
		}
		l, ok := clusters[level]
		if !ok {
			l = newLocal(t, 1, level-1)
			clusters[level] = l
		}
		before := l.Applied()
		if err := l.submit(t.Context(), c); !errors.Is(err, covey.Unavailable) || l.Applied() != before {
			t.Errorf("%T at level %d: %v, and %d commands applied", c, level-1, err, l.Applied()-before)
		}
	}
}
