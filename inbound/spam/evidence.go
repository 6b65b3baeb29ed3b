package spam

const (
	// A text is short if it is below both limits. The one in bytes is for scripts without spaces.
	shortTextWords = 50
	shortTextBytes = 700

	// A spam word is in at least minWordLessons lessons, and has at least spamWordProbability. A rarer
	// word may owe its counts to chance, or to another word in its bucket.
	minWordLessons      = 5
	spamWordProbability = 0.875

	// A short message needs minSpamWords, or minSpamWordsIfCertain with a score above certainScore.
	minSpamWords          = 8
	minSpamWordsIfCertain = 6
	certainScore          = 0.98
)

// isShort reports whether a text with that many distinct words is short. White space does not count.
func isShort(text []byte, words int) bool {
	if words >= shortTextWords {
		return false
	}
	size := 0
	for _, c := range text {
		if c > ' ' {
			size++
		}
	}
	return size < shortTextBytes
}

// hasEvidence reports whether enough is behind a high score to junk an authenticated sender's message.
// The score of a short message comes mostly from its MIME fields and a few words, so a sign-in code
// can score as high as any spam.
func (m *Model) hasEvidence(f Features, score float64) bool {
	if !f.short {
		return true
	}
	needed := minSpamWords
	if score > certainScore {
		needed = minSpamWordsIfCertain
	}
	return m.counts.spamWords(f.words) >= needed
}

// spamWords returns how many of the words are established signs of spam.
func (t *counts) spamWords(words []uint32) (n int) {
	for _, w := range words {
		good, spam := float64(t.words[w][Good]), float64(t.words[w][Spam])
		if good+spam < minWordLessons {
			continue
		}
		goodRate := good / float64(max(t.messages[Good], 1))
		spamRate := spam / float64(max(t.messages[Spam], 1))
		if spamRate/(spamRate+goodRate) >= spamWordProbability {
			n++
		}
	}
	return n
}
