package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOAuthTokenFileIsReadForEveryLogin(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	tokens, err := oauthFlags{TokenFile: filepath.Join(dir, "{user}.token")}.tokens(stdio{})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"one\n": "one", "\ufefftwo\r\n": "two", "\xff\xfea\x00b\x00\r\x00\n\x00": "ab", "Bearer three": "three",
		`{"token_type": "Bearer", "access_token": "four"}`: "four", `{"accessToken": "five"}`: "five",
		"": "", "hidden words": "", `{"error": "hidden"}`: "", strings.Repeat("hidden", maxTokenSize): "",
	} {
		if err := os.WriteFile(filepath.Join(dir, "ann.token"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := tokens(t.Context(), "ann")
		if got != want || (err != nil) != (want == "") || err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("%.40q: got %q, %v", text, got, err)
		}
	}
}

func TestOAuthTokenFromStandardInputIsKept(t *testing.T) {
	t.Parallel()
	tokens, err := oauthFlags{TokenFile: "-"}.tokens(stdio{in: strings.NewReader("one\n")})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got, err := tokens(t.Context(), "ann"); got != "one" || err != nil {
			t.Error(got, err)
		}
	}
}

func TestOAuthTokenCommand(t *testing.T) {
	got, err := oauthFlags{TokenCommand: `echo "for-$COVEY_IMPORT_USER"`}.runTokenCommand(t.Context(), "ann;b")
	if got != "for-ann;b" || err != nil {
		t.Error(got, err)
	}
	_, err = oauthFlags{TokenCommand: "echo hidden; echo please log in hidden hidden0123456789abcdefgh >&2; exit 3"}.runTokenCommand(t.Context(), "ann")
	if err == nil || !strings.Contains(err.Error(), "exit status 3: please log in") || strings.Contains(err.Error(), "hidden") || strings.Contains(err.Error(), "0123") {
		t.Error(err)
	}
}

func FuzzOAuthToken(f *testing.F) {
	f.Add([]byte(`{"access_token": "a\u0001b"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if token, err := parseToken(data, "file"); err == nil && (token == "" || strings.ContainsAny(token, "\x01\r\n")) {
			t.Errorf("%q", token)
		}
	})
}
