package sign

import (
	"mime"
	"net/mail"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/charset"
)

// sentValue returns the unfolded value of a field after Prepare. It checks that the field is sent
// in ASCII and in legal lines, both at the top level and in a MIME part.
func sentValue(t *testing.T, name, value string) string {
	t.Helper()
	field := name + ": " + value
	m, out := prepare(t, lines(field, "Next: field", "", "text"))
	_, nested := prepare(t, lines("Content-Type: multipart/mixed; boundary=b", "", "--b", field, "Next: field", "", "text", "--b--"))
	if !strings.Contains(nested, out) {
		t.Errorf("in a part: %.300q, at the top level: %.300q", nested, out)
	}
	if m.EightBitHeader || m.EightBitBody || !charset.IsASCII(out) || longestLine(out) > maxLine {
		t.Errorf("%.80q is sent with 8-bit bytes or a long line: %.300q", field, out)
	}
	got, ok := strings.CutSuffix(out, lines("", "Next: field", "", "text"))
	if !ok {
		t.Fatalf("%.80q changed what follows it: %q", field, out)
	}
	for line := range strings.Lines(got) {
		if strings.TrimSpace(line) == "" {
			t.Errorf("%.80q got an empty line", field)
		}
	}
	return strings.TrimSpace(strings.ReplaceAll(strings.TrimPrefix(got, name+":"), "\r\n", ""))
}

func TestTextFieldsDecodeToTheSame(t *testing.T) {
	long := strings.Repeat("x", 5000)
	for in, want := range map[string]string{
		"Sicherung geprüft ✓": "",
		"Re: " + strings.Repeat("Привет  мир ", 200) + "(end)": "",
		"see " + long + " here":              "",
		strings.Repeat("word ", 500) + "end": "",
		"Gr\xfc\xdfe":                        "Grüße",
		"ü\r\n\tö":                           "ü\tö",
		"=?iso-8859-1?q?f=FCr?= Jörg =?utf-8?q?a?= =?utf-8?q?b?=": "für Jörg ab",
		"=?utf-8?q?" + long + "=C3=BC?=":                          long + "ü",
	} {
		if want == "" {
			want = in
		}
		got, err := new(mime.WordDecoder).DecodeHeader(sentValue(t, "Subject", in))
		if got != want || err != nil {
			t.Errorf("%.80q is read as %.80q, error %v", in, got, err)
		}
	}
}

func TestHeaderInCharsetOfBody(t *testing.T) {
	_, out := prepare(t, lines("Subject: \xcd\xc9\xd2", "Content-Type: text/plain; charset=KOI8-R", "", "x"))
	if want := "Subject: " + mime.BEncoding.Encode("utf-8", "мир") + "\r\n"; !strings.HasPrefix(out, want) {
		t.Errorf("got %q, want %q", out, want)
	}
}

func TestCharsetDoesNotChangeStructure(t *testing.T) {
	word := func(s string) string { return mime.BEncoding.Encode("utf-8", s) }
	for _, x := range []struct{ charset, in, want string }{
		{"ucs-2", "From: M\xfcller <a@b.example>", "From: " + word("Müller") + " <a@b.example>"},
		{"unicode-1-1-utf-7", "X-A: \xff+AA0ACg- +AEA-", "X-A: " + word("ÿ+AA0ACg-") + " +AEA-"},
		{"ibm037", "Subject: Gr\xfcn", "Subject: " + word("Grün")},
		{"hz-gb-2312", "Subject: \xfc~{0!~}", "Subject: " + word("ü~{0!~}")},
		{"iso-2022-jp", "To: \x1b$B\xfc <a@b.example>", " <a@b.example>"},
		{"koi8-r", "To: \xcd\xc9\xd2 <a@\xcd.example>", "To: " + word("мир") + " <a@\xcd.example>"},
		{"shift_jis", "To: \"\x95\\\x8e\xa6\" \x81[ <a@b.example>", "To: " + word("表示 ー") + " <a@b.example>"},
		{"shift_jis", "Content-Disposition: inline; filename=\"\x95\\.txt\"", "filename*=utf-8''%E8%A1%A8.txt"},
		{"shift_jis", "Content-Disposition: inline; a=\"\x95\\\"; b=c\"", "%3B%20b%3Dc"},
		{"utf-8", "Content-Disposition: inline (;b=ü); a=c", `?=); a="c"`},
	} {
		_, out := prepare(t, lines(x.in, "Content-Type: text/plain; charset="+x.charset, "", "x"))
		got, _, _ := strings.Cut(out, "\r\nContent-Type:")
		if !strings.HasSuffix(strings.ReplaceAll(got, "\r\n ", " "), x.want) {
			t.Errorf("%s: %q became %q, want it to end in %q", x.charset, x.in, got, x.want)
		}
	}
}

func TestAddressFieldsKeepTheirAddresses(t *testing.T) {
	long := strings.Repeat("n", 1200)
	for in, want := range map[string][]*mail.Address{
		`"Müller, \"Jörg\"" <j@bücher.example>,x@Bücher.example`: {
			{Name: `Müller, "Jörg"`, Address: "j@xn--bcher-kva.example"}, {Address: "x@xn--bcher-kva.example"},
		},
		`Grüße:"a b"@bücher.example (Büro), Zoë<z@a.example>;`: {
			{Name: "Büro", Address: "a b@xn--bcher-kva.example"}, {Name: "Zoë", Address: "z@a.example"},
		},
		long + " <a@b.example>": {{Name: long, Address: "a@b.example"}},
	} {
		for _, name := range []string{"To", "Resent-From"} {
			got, err := mail.ParseAddressList(sentValue(t, name, in))
			if diff := cmp.Diff(want, got); diff != "" || err != nil {
				t.Errorf("%s: %.80q: error %v (-want +got)\n%s", name, in, err, diff)
			}
		}
	}
	got, err := mail.ParseAddressList(sentValue(t, "Cc", strings.Repeat(`"a,b"<a@b.example>,`, 300)+"c@d.example"))
	if err != nil || len(got) != 301 || got[299].Name != "a,b" {
		t.Errorf("a list without spaces has %d addresses, error %v", len(got), err)
	}
}

func TestStructuredFields(t *testing.T) {
	ids := strings.Repeat("<id@far.example> ", 100) + "<last@far.example>"
	for _, x := range []struct{ name, in, want string }{
		{"References", ids, ids},
		{"Received", "from a ([192.0.2.1])\r\n\tfor <x@bücher.example>;\r\n\tdate", "from a ([192.0.2.1])\tfor <x@xn--bcher-kva.example>;\tdate"},
		{"In-Reply-To", "<ü@bücher.example>", "<%C3%BC@xn--bcher-kva.example>"},
		{"List-Unsubscribe", "<https://a.example/ü>", "<https://a.example/%C3%BC>"},
		{"List-Id", "ü ö <l.example>", "=?utf-8?b?w7wgw7Y=?= <l.example>"},
		{"X-Spaces", "a" + strings.Repeat(" ", 3000), "a"},
	} {
		if got := sentValue(t, x.name, x.in); got != x.want {
			t.Errorf("%s: got %.200q, want %.200q", x.name, got, x.want)
		}
	}
}

// Where a field has no white space and no encoding, white space is added and nothing else.
func TestFieldsWithoutSpaceAreFolded(t *testing.T) {
	for name, in := range map[string]string{
		"References": strings.Repeat("<id@far.example>", 200),
		"Autocrypt":  "addr=a@b.example;keydata=" + strings.Repeat("QUJD", 1000),
		"X-Huge":     strings.Repeat("x", maxField+1),
	} {
		got := sentValue(t, name, in)
		if strings.ReplaceAll(got, " ", "") != in || name == "References" && strings.Count(got, "<id@far.example>") != 200 {
			t.Errorf("%s became %.2000q", name, got)
		}
	}
}

func TestFileNames(t *testing.T) {
	long := strings.Repeat("ü", 600) + ".pdf"
	for in, want := range map[string]string{
		`filename="Prüfung; \"1\" 5%.pdf"`:                  `Prüfung; "1" 5%.pdf`,
		`filename=Prüfung.pdf`:                              "Prüfung.pdf",
		"filename=\"Pr\xfcfung.pdf\"":                       "Prüfung.pdf",
		`filename*0="Prü"; filename*1="fung.pdf"`:           "Prüfung.pdf",
		`filename="ü.pdf"; filename*=utf-8''%C3%BC.pdf`:     "ü.pdf",
		`filename*=utf-8''ü%20b.pdf`:                        "ü b.pdf",
		`filename="` + long + `"`:                           long,
		`filename=` + strings.Repeat("x", 6000):             strings.Repeat("x", 6000),
		`filename*=utf-8''` + strings.Repeat("%C3%BC", 400): strings.Repeat("ü", 400),
	} {
		kind, params, err := mime.ParseMediaType(sentValue(t, "Content-Disposition", "attachment; "+in+"; size=3"))
		if diff := cmp.Diff(map[string]string{"filename": want, "size": "3"}, params); diff != "" || kind != "attachment" || err != nil {
			t.Errorf("%.80q: %s, error %v (-want +got)\n%s", in, kind, err, diff)
		}
	}
}

func TestWhatStillNeedsEightBits(t *testing.T) {
	for _, x := range []struct {
		in           string
		header, body bool
	}{
		{lines("To: Jörg <jörg@a.example>", "", "x"), true, false},
		{lines("Bcc: jörg@a.example", "", "x"), false, false},
		{lines("Content-Type: message/rfc822", "", "To: jörg@a.example", "", "x"), false, true},
		{lines("Subject: ü", "Content-Type: multipart/signed; boundary=s", "", "--s", "Content-Description: ü", "", "x", "--s--"), false, true},
	} {
		m, out := prepare(t, x.in)
		if m.EightBitHeader != x.header || m.EightBitBody != x.body {
			t.Errorf("%q: 8-bit header %v, body %v; want %v, %v", out, m.EightBitHeader, m.EightBitBody, x.header, x.body)
		}
	}
}

// Whatever a field holds, it stays one field with legal lines.
func FuzzEncodeField(f *testing.F) {
	f.Add(uint8(0), `"ü" (ö (x)) <a@ü.example>, g: ü;`, uint8(1))
	f.Add(uint8(1), "ü =?utf-8?q?=0D=0Ax?= ", uint8(100))
	f.Add(uint8(2), `a/b; name*0*=ü; x="\`, uint8(200))
	f.Add(uint8(3), "<ü> \t\r", uint8(255))
	f.Fuzz(func(t *testing.T, pick uint8, value string, times uint8) {
		names := []string{"To", "Subject", "Content-Disposition", "References", "Received"}
		value = strings.Repeat(strings.ReplaceAll(value, "\n", "\n x"), int(times)+1)
		_, out := prepare(t, lines(names[int(pick)%len(names)]+":"+value, ""))
		rest := strings.ReplaceAll(strings.ReplaceAll(out, "\r\n ", ""), "\r\n\t", "")
		if longestLine(out) > maxLine || !strings.HasSuffix(rest, "\r\n\r\n") || strings.ContainsAny(rest[:len(rest)-4], "\r\n") {
			t.Errorf("%q became %q", value, out)
		}
	})
}

// The signature covers the bytes that are sent, after every kind of correction.
func TestCorrectedMessageVerifies(t *testing.T) {
	s := testSigner(t)
	_, out := prepare(t, "Resent-From: Jörg <jo@covey.example>\nFrom: a@bücher.example\r\nSubject: geprüft\r\n"+
		"References: "+strings.Repeat("<id@far.example>", 200)+"\r\n\r\n<p>one\n<p>two\r.\r\n")
	msg := signed(t, s, out)
	if err := verify(t, s, msg); err != nil || longestLine(msg) > maxLine || crlf(msg) != msg {
		t.Errorf("error %v for %q", err, msg)
	}
	if verify(t, s, strings.Replace(msg, "<jo@", "<other@", 1)) == nil {
		t.Error("Resent-From is not signed")
	}
}
