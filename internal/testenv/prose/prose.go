// Package prose generates messages for search tests and benchmarks, with word frequencies like
// those of natural language.
package prose

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Size is the minimum size of a message.
const Size = 8 << 10

// A Writer generates messages.
type Writer struct{ vocabulary []string }

// New returns a Writer with a fixed vocabulary of 100,000 words.
func New() *Writer {
	rnd := rand.New(rand.NewPCG(7, 8))
	w := &Writer{make([]string, 100_000)}
	for i := range w.vocabulary {
		word := make([]byte, 2+rnd.IntN(3)+rnd.IntN(2+i/20_000)+rnd.IntN(4))
		for k := range word {
			word[k] = "etaoinshrdlucmfwypvbgkjqxz"[min(rnd.IntN(26), rnd.IntN(26))]
		}
		w.vocabulary[i] = string(word)
	}
	return w
}

// Message deterministically generates message i. It contains about 500 distinct words with a Zipf
// distribution, Rare(i), and some unique numbers.
func (w *Writer) Message(i int) string {
	rnd := rand.New(rand.NewPCG(uint64(i), 9))
	zipf := rand.NewZipf(rnd, 1.15, 6, uint64(len(w.vocabulary)-1))
	var b strings.Builder
	fmt.Fprintf(&b, "From: Someone <someone@example.org>\r\nMessage-ID: <%x@example.org>\r\nSubject: about\r\n", rnd.Uint64())
	fmt.Fprintf(&b, "Content-Type: text/plain; charset=utf-8\r\n\r\nhttps://example.org/%s/%x\r\n", Rare(i), rnd.Uint64())
	for b.Len() < Size {
		if rnd.IntN(400) == 0 {
			fmt.Fprintf(&b, "%d ", rnd.IntN(1e9))
		}
		b.WriteString(w.vocabulary[zipf.Uint64()])
		b.WriteString([...]string{" ", " ", " ", " ", " ", " ", ", ", ".\r\n"}[rnd.IntN(8)])
	}
	return b.String()
}

// Rare returns a word that occurs only in message i.
func Rare(i int) string { return fmt.Sprintf("k%dq%x", i, uint32(i)*2654435761) }
