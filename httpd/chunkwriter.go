package httpd

import "net/http"

const (
	chunkSize     = 4 << 10  // bytes; the size of http.Server's own write buffer
	chunkedPrefix = 64 << 10 // beyond this the response is a download, which small writes would slow down
)

// A chunkWriter splits the start of a response into small writes. For each HTTP/2 connection,
// http.Server keeps a buffer as large as the largest write for as long as the connection is open.
type chunkWriter struct {
	http.ResponseWriter
	written int
}

func (p *chunkWriter) Write(b []byte) (n int, err error) {
	for len(b) > chunkSize && p.written < chunkedPrefix && err == nil {
		var m int
		m, err = p.ResponseWriter.Write(b[:chunkSize])
		n, b = n+m, b[m:]
		p.written += m
	}
	if err != nil {
		return n, err
	}
	m, err := p.ResponseWriter.Write(b)
	p.written += m
	return n + m, err
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (p *chunkWriter) Unwrap() http.ResponseWriter { return p.ResponseWriter }
