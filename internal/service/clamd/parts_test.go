package clamd

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/spool"
	"github.com/covey-mail/covey/internal/virus"
)

const (
	mailHeader = "From: pat@firm.example\r\nMIME-Version: 1.0\r\n"
	binaryType = "application/octet-stream"
)

func entity(media, encoding, body string) string {
	return "Content-Type: " + media + "\r\nContent-Transfer-Encoding: " + encoding + "\r\n\r\n" + body
}

func toBase64(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) + "\r\n" }

func encoded(media, content string) string { return entity(media, "base64", toBase64(content)) }

func multipart(subtype string, parts ...string) string {
	return entity("multipart/"+subtype, "7bit", "--ab\r\n"+strings.Join(parts, "\r\n--ab\r\n")+"\r\n--ab--\r\n")
}

func mixed(parts ...string) string { return multipart("mixed; boundary=ab", parts...) }

// signed wraps an entity in an opaque S/MIME signature that has no signers.
func signed(content string) string {
	ber := func(tag byte, s string) string {
		return string(binary.BigEndian.AppendUint32([]byte{tag, 0x84}, uint32(len(s)))) + s
	}
	const pkcs7 = "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07"
	data := ber(0x30, pkcs7+"\x01"+ber(0xa0, ber(0x04, content)))
	signedData := ber(0x30, "\x02\x01\x01\x31\x00"+data+"\x31\x00")
	return encoded("application/pkcs7-mime", ber(0x30, pkcs7+"\x02"+ber(0xa0, signedData)))
}

func le(n int) string { return string(binary.LittleEndian.AppendUint32(nil, uint32(n))) }

// tnef returns a stream with one attachment, whose data is a MAPI property of the given type.
func tnef(kind int, data string) string {
	property := le(1) + le(0x3701<<16|kind) + le(1) + le(len(data)) + data + "\x00\x00\x00"[:-len(data)&3]
	return le(0x223e9f78) + "\x01\x00\x02" + le(0x69005) + le(len(property)) + property + "\x00\x00"
}

// forms returns entities from which webmail extracts the file.
func forms(file string) map[string]string {
	attachment := encoded(binaryType, file)
	winmail := tnef(0x102, file)
	var quoted string
	for _, c := range []byte(file) {
		quoted += fmt.Sprintf("=%02X=\r\n", c)
	}
	longName := entity("text/plain; name="+strings.Repeat("n", 200), "7bit", "")
	fullSummary := slices.Repeat([]string{longName}, message.MaxText/200)
	fullSummary = append(fullSummary, slices.Repeat([]string{entity("text/plain; x=y", "7bit", "")}, 50)...)
	return map[string]string{
		"signed":            signed(mixed(attachment)),
		"signed attachment": mixed(cleanMessage, signed(attachment)),
		"parallel":          multipart("parallel; boundary=ab", cleanMessage, attachment),
		"TNEF property":     encoded("application/ms-tnef", winmail),
		"TNEF message":      encoded("application/ms-tnef", tnef(0xd, le(0x20307)+strings.Repeat("\x00", 12)+winmail)),
		"base64 blocks":     mixed(entity(binaryType, "base64", toBase64(file[:4])+toBase64(file[4:]))),
		"quoted-printable":  mixed(entity(binaryType, "quoted-printable", quoted)),
		"split boundary":    multipart("mixed; boundary*0=a; boundary*1=b", attachment),
		"unknown encoding":  mixed(entity(binaryType, "x-unknown", file)),
		"posing as message": mixed(entity("message/rfc822", "7bit", file)),
		"in a message":      encoded("message/rfc822", mailHeader+signed(attachment)),
		"spooled to disk":   signed(mixed(cleanMessage+strings.Repeat("text\r\n", spool.Memory), attachment)),
		"truncated summary": mixed(append(fullSummary, encoded(binaryType+"; name=winmail.dat", winmail))...),
	}
}

func TestDecodedParts(t *testing.T) {
	t.Parallel()
	const tooLarge = "clamd reports a limit for this file"
	dir := t.TempDir()
	signature := fmt.Appendf(nil, "%x:%d:Heuristics.Limits.Exceeded.MaxFileSize\n", md5.Sum([]byte(tooLarge)), len(tooLarge))
	if err := os.WriteFile(filepath.Join(dir, "limit.hdb"), signature, 0o600); err != nil {
		t.Fatal(err)
	}
	server := startClamd(t, dir)
	cfg := Config{Client: Client{"tcp", server.Addr["clamd"]}, SpoolDir: t.TempDir()}
	deferring := NewCheck(cfg)
	cfg.Pass = true
	passing := NewCheck(cfg)
	expect := func(c *Check, name, text, want string) {
		t.Helper()
		if err := check(t, c, strings.NewReader(mailHeader+text)); resultOf(err) != want || c.Failure() != nil {
			t.Errorf("%s: got %v and the failure %v, want %s", name, err, c.Failure(), want)
		}
	}
	infected := forms(string(virus.TestFile()))
	for name, clean := range forms("The minutes of the meeting") {
		expect(deferring, name, clean, resultClean)
		expect(deferring, name, infected[name], resultVirus)
	}

	large := encoded(binaryType, tooLarge)
	expect(deferring, "a part above a limit", signed(mixed(large, cleanMessage)), resultOverLimit)
	expect(passing, "after a part above a limit", signed(mixed(large, infected["signed"])), resultVirus)

	nested := strings.Repeat(entity("message/rfc822", "7bit", ""), 12)
	expect(deferring, "nested", nested+cleanMessage, resultClean)
	deferring.allowance = 0
	expect(deferring, "nested above the limit", nested+cleanMessage, resultOverLimit)
	expect(deferring, "files come before nested messages", nested+infected["signed"], resultVirus)

	var reserveErr error
	s := passing.Begin(t.Context(), &inbound.Envelope{Reserve: func(int64) error { return reserveErr }})
	s.Write([]byte(cleanMessage))
	reserveErr = memory.ErrExhausted
	if err := s.Finish(t.Context(), nil); !errors.Is(err, reserveErr) || !errors.Is(err, covey.Unavailable) || passing.Failure() != nil {
		t.Errorf("without memory for the parts: got %v and the failure %v, want a deferral", err, passing.Failure())
	}
}

func TestDecodingStopsAtTimeout(t *testing.T) {
	s := begin(t, NewCheck(Config{}), strings.NewReader(cleanMessage), nil).(*scan)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errTimeout)
	if _, _, err := s.listParts(ctx, int64(len(cleanMessage))); !errors.Is(err, errTimeout) {
		t.Errorf("got %v, want the timeout", err)
	}
}
