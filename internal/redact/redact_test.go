package redact

import "testing"

const limit = 80

// Replicas store these results, so they must stay the same to the byte. "=" means unchanged.
var requests = map[string]string{
	``:                                    "=",
	`{"via":"h:25","account":"a@b.test"}`: "=",
	`{"issuer":"https://h:8443/realm"}`:   "=",
	`{"forward":"{\"to\":[\"a@b\"]}"}`:    "=",

	`{"address":"é<@b","account":"{\"hash\":\"pw\"}"}`: `{"account":"(redacted)","address":"é\u003c@b"}`,
	`{"account":"{\"id\":1,\"hash\":\"p…"}`:            `{"account":"(redacted)"}`,
	`{"account":"{\"id\":1,\"hash\":\"p`:               ``,
	`{"account":{"hash":"pw"}}`:                        ``,

	`{"via":"a@b.test:pw@h:587"}`: `{"via":"(redacted)"}`,
	`{"issuer":"h/?secret=pw"}`:   `{"issuer":"(redacted)"}`,
	`{"webmail_url":"u:pw@h"}`:    `{"webmail_url":"(redacted)"}`,
	`{"name":"smtp://u:p/ w@h"}`:  `{"name":"smtp://(redacted)"}`,
	`{"name":"https://h/#pw"}`:    `{"name":"https://(redacted)"}`,
	`{"name":"https://u:p…"}`:     `{"name":"https://(redacted)"}`,

	`{"a":"://@","b":"://@","c":"://@","d":"://@","e":"://@"}`: ``,
}

func TestRequest(t *testing.T) {
	for request, want := range requests {
		if want == "=" {
			want = request
		}
		if got := Request(request, limit); got != want {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}

func FuzzRequest(f *testing.F) {
	for request := range requests {
		f.Add(request)
	}
	f.Fuzz(func(t *testing.T, request string) {
		once := Request(request, limit)
		if twice := Request(once, limit); twice != once || len(once) > max(limit, len(request)) {
			t.Errorf("%q becomes %q, and then %q", request, once, twice)
		}
	})
}
