package directory

import (
	"encoding/hex"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func sampleMailCopy() MailCopy {
	return MailCopy{
		From: 7, To: 9, Folder: "a@b", Remove: true, Requested: time.Unix(0, 1).UTC(), By: Issuer{"cli", "root", 5, "s"}, Role: "operator", restored: 4,
		FromEpoch: []byte{1}, ToEpoch: []byte{2}, State: CopyCopying, Problem: "p", Messages: 3, Done: 2, Bytes: 50, Updated: time.Unix(0, 2).UTC(),
	}
}

func TestMailCopyFormat(t *testing.T) {
	const golden = "01020100" + "03614062" + "04726f6f74" + "086f70657261746f72" + "03636c69" + "0170" + "0101" + "0102" + "050173" + "080204060464"
	c := sampleMailCopy()
	value := c.encode()
	if got := hex.EncodeToString(value); got != golden {
		t.Errorf("encoding %s, want %s", got, golden)
	}
	if diff := cmp.Diff(c, decodeMailCopy(7, 9, value), cmp.AllowUnexported(c)); diff != "" {
		t.Errorf("decoded (-want +got):\n%s", diff)
	}
	if got := decodeMailCopy(7, 9, value[:len(value)-1]); got.Running() || got.Remove {
		t.Errorf("a truncated value is decoded as %+v", got)
	}
	long := strings.Repeat("é", 1000)
	c.Folder, c.By.Name, c.Problem, c.Requested, c.Updated = long, long, long, time.Now(), time.Now()
	c.By.Stamp, c.By.Account, c.restored = strings.Repeat("s", 64), math.MaxInt64, math.MaxInt64
	c.Messages, c.Done, c.Bytes = math.MaxInt64, math.MaxInt64, math.MaxInt64
	if n := len(c.encode()); n > maxAuthenticator {
		t.Errorf("the largest value has %d bytes, which replicas cannot decode", n)
	}
}

func FuzzMailCopy(f *testing.F) {
	f.Add(sampleMailCopy().encode())
	f.Fuzz(func(t *testing.T, value []byte) {
		if c := decodeMailCopy(1, 2, value); c.State > CopyFailed || c.From != 1 || c.To != 2 {
			t.Errorf("decoded %+v", c)
		}
	})
}
