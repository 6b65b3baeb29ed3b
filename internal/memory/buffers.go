package memory

import "sync"

const (
	smallestBuffer = 16 << 10
	bufferClasses  = 5 // up to 256 KiB, the size of a message chunk

	// bufferSlack is added to each class for the headers around a payload of that size.
	bufferSlack = 4 << 10
)

// Buffers is a pool of byte slices with several size classes. In a single pool, every buffer would
// eventually grow to the largest size, and small requests would use far more memory than they
// reserved. The zero value is ready for concurrent use.
type Buffers struct {
	classes [bufferClasses]sync.Pool // of *[]byte
}

func classSize(class int) int { return smallestBuffer<<class + bufferSlack }

// Get returns an empty buffer with a capacity of at least n bytes.
func (p *Buffers) Get(n int) *[]byte {
	for class := range p.classes {
		if size := classSize(class); n <= size {
			if b, ok := p.classes[class].Get().(*[]byte); ok {
				return b
			}
			n = size
			break
		}
	}
	b := make([]byte, 0, n)
	return &b
}

// Put recycles a buffer from Get. A buffer that append has reallocated is left to the garbage
// collector.
func (p *Buffers) Put(b *[]byte) {
	for class := range p.classes {
		if cap(*b) == classSize(class) {
			*b = (*b)[:0]
			p.classes[class].Put(b)
			return
		}
	}
}
