package ical

import (
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

func TestEncodedText(t *testing.T) {
	const qp = ";ENCODING=QUOTED-PRINTABLE:"
	for _, tt := range []struct{ line, want string }{
		{qp + "Gespr=C3=A4ch im =\r\nB=C3=BCro", "Gespräch im Büro"},
		{qp + "at= \r\n 10", "at 10"},
		{qp + "B=\n C3=BCro B=C3=\n BCro B=C\n 3=BCro", "Büro Büro Büro"},
		{qp + "a=0D=0A=\nAgenda: b=00", "a\nAgenda: b"},
		{qp + "1 = 1 =c3=a4=", "1 = 1 ä"},
		{qp + strings.Repeat("abc=\n", maxLine) + "x:y", strings.Repeat("abc", maxLine)[:MaxValue]},
		{";ENCODING=\n QUOTED-PRINTABLE:a=\nb", "ab"},
		{";quoted-printable;charset=iso-8859-2:=A3=F3d=BC", "Łódź"},
		{";CHARSET=Shift_JIS" + qp + "=95=5Cn", "表n"},
		{";CHARSET=iso-8859-2:\xa3\xf3d\xbc", "Łódź"},
		{";ENCODING=BASE64:QsO8cm8=", "Büro"},
		{":QUOTED-PRINTABLE =C3=", "QUOTED-PRINTABLE =C3="},
	} {
		got := slices.Collect(Properties("SUMMARY"+tt.line+"\nDTSTART:20270504\n", ""))
		if len(got) != 2 || Text(got[0].Value) != tt.want {
			t.Errorf("%.80v: got %.80v, want %.80v and a start", tt.line, got, tt.want)
		}
	}
}

func TestLineEndings(t *testing.T) {
	for _, end := range []string{"\r\n", "\n", "\r", "\r\r\n"} {
		got := slices.Collect(Properties(strings.ReplaceAll("SUMMARY:a\n b\nUID:1\n", "\n", end), ""))
		if len(got) != 2 || got[0].Value != "ab" {
			t.Errorf("%v: got %v, want the summary ab and a UID", end, got)
		}
	}
}

func TestParseTime(t *testing.T) {
	for want, values := range map[string][]string{
		"2027-05-04 10:00:00": {"20270504T100000Z ", "20270504t1000z", "2027-05-04T10:00:00.000Z", "2027-05-04 12:00+02:00", "20270504T050000-05"},
		"2027-05-04 00:00:00": {"20270504", "2027-05-04", "20270504Z", "20270503T240000"},
		"2016-12-31 23:59:59": {"20161231T235960Z"},
	} {
		for _, s := range values {
			if got, ok := ParseTime(s); !ok || got.Clock.UTC().Format(time.DateTime) != want {
				t.Errorf("%q: got %v, want %s", s, got, want)
			}
		}
	}
	for _, s := range []string{"", "04/05/2027", "20270230", "20270504T250000", "20270504T10000", "20270504T1000 PM"} {
		if got, ok := ParseTime(s); ok {
			t.Errorf("%q: got %v, want no time", s, got)
		}
	}
}

func FuzzProperties(f *testing.F) {
	f.Add("SUMMARY;CHARSET=latin1;QUOTED-PRINTABLE:a=0A=\n C3=A4=\nUID;ENCODING=B:YQpi")
	f.Add("DTSTART;TZID=(UTC+01:00) a;X=\"b\":2027-05-04T10:00")
	f.Fuzz(func(t *testing.T, s string) {
		for p := range Properties(s, "") {
			if len(p.Value) > MaxValue || !utf8.ValidString(p.Value) || strings.ContainsAny(p.Value, "\r\n\x00") {
				t.Errorf("value %q", p.Value)
			}
		}
	})
}
