package memory

import "testing"

func TestSmallUsersGetNoLargeBuffers(t *testing.T) {
	var p Buffers
	for _, n := range []int{1 << 20, 256 << 10, 100 << 10, 1 << 10, 0} {
		b := p.Get(n)
		if len(*b) != 0 || cap(*b) < n || cap(*b) > max(2*n, classSize(0)) {
			t.Errorf("Get(%d) has length %d and capacity %d", n, len(*b), cap(*b))
		}
		*b = append(*b, 1)
		p.Put(b)
	}
}
