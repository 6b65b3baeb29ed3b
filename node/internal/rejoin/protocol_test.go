package rejoin

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/covey-mail/covey"
)

func FuzzParseRequest(f *testing.F) {
	format := func(r request) []byte {
		echo := func(_ context.Context, b []byte) ([]byte, error) { return b, nil }
		c := Cluster{self: Caller{Former: r.former}, call: echo}
		b, _ := c.send(context.Background(), r.op, r.number, r.data)
		return b
	}
	f.Add([]byte{})
	f.Add(format(request{op: opInfo}))
	f.Add(format(request{op: opInfo, data: []byte(`[{"boot":1,"nonce":2}]`)}))
	f.Add(format(request{op: opCompare, number: 300, data: []byte(`{"index":1,"term":2,"sum":3}`)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		want, err := parseRequest(b)
		if errors.Is(err, covey.Invalid) {
			return
		} else if err != nil {
			t.Fatalf("got %v, want covey.Invalid", err)
		}
		if got, err := parseRequest(format(want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("round trip: got %+v, %v; want %+v", got, err, want)
		}
	})
}
