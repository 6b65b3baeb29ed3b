package submission

import "testing"

func TestSentBy(t *testing.T) {
	// {"SentBy":{"Name":"Alice Ng","Address":"alice@example.org"}}, as it is stored.
	const field = "Covey-Draft: eyJTZW50QnkiOnsiTmFtZSI6IkFsaWNlIE5nIiwiQWRkcmVzcyI6ImFsaWNlQGV4YW1wbGUub3JnIn19\r\n"
	alice := Colleague{"Alice Ng", "alice@example.org"}
	for _, tt := range []struct {
		name, header, prefix string
		want                 Colleague
	}{
		{"stored", field, "", alice},
		{"written", (&Fields{SentBy: alice}).draftHeader(), "", alice},
		{"by the owner", (&Fields{}).draftHeader(), "", Colleague{}},
		{"delivered", field, "Delivered-To: support@example.org\r\n", Colleague{}},
		{"imported", field + "Received: by mx.example.org\r\n", "", Colleague{}},
		{"imported without trace fields", "Return-Path: <>\r\n" + field, "", Colleague{}},
	} {
		if got := SentBy([]byte(tt.prefix+tt.header+"\r\n"), []byte(tt.prefix)); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}
