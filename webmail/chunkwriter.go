package webmail

import "net/http"

const (
	chunkSize     = 4 << 10  // octets; as many as http.Server gathers anyway
	chunkedPrefix = 64 << 10 // what is longer is a file, for which many pieces take time
)

// chunkWriter writes the beginning of an answer in pieces. For each browser with HTTP/2, http.Server keeps
// a buffer as long as the longest that was written, for as long as a page is open.
type chunkWriter struct {
	http.ResponseWriter
	written int
}

// Write implements http.ResponseWriter.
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

// Unwrap is for http.ResponseController.
func (p *chunkWriter) Unwrap() http.ResponseWriter { return p.ResponseWriter }
