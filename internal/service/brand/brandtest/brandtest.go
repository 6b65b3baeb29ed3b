// Package brandtest makes logos for tests.
package brandtest

import (
	"bytes"
	"image"
	"image/png"
)

// PNG returns a black image.
func PNG(width, height int) []byte {
	var b bytes.Buffer
	if err := png.Encode(&b, image.NewGray(image.Rect(0, 0, width, height))); err != nil {
		panic(err)
	}
	return b.Bytes()
}
