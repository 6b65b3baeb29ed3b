package api

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/danielgtaylor/huma/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/httpd"
)

// The tests that need a node are in node/nodetest.

// newServer returns a Server without a Control, which panics when it verifies a token.
func newServer() *Server {
	return New(Config{ClientOf: func(context.Context) httpd.Client { return httpd.Client{} }})
}

func checkProblem(t *testing.T, w *httptest.ResponseRecorder, status int) huma.ErrorModel {
	t.Helper()
	var p huma.ErrorModel
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || w.Code != status || p.Status != status || p.Title == "" || w.Header().Get("Content-Type") != "application/problem+json" {
		t.Errorf("got %d %v %s, want a problem with status %d", w.Code, w.Header(), w.Body, status)
	}
	return p
}

func TestDocument(t *testing.T) {
	s, w := newServer(), httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, documentPath, nil))
	var doc struct {
		Paths map[string]map[string]struct {
			OperationID string
			Parameters  []struct{ Name string }
			Responses   map[string]struct {
				Content map[string]struct {
					Schema struct {
						Type any
						Ref  string `json:"$ref"`
					}
				}
			}
		}
		Components struct {
			Schemas map[string]struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal(w.Body.Bytes(), &doc); err != nil || len(doc.Paths) == 0 || len(doc.Components.Schemas) == 0 {
		t.Fatalf("%v in %.200s", err, w.Body)
	}
	snake := regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`)
	for name, schema := range doc.Components.Schemas {
		for field := range schema.Properties {
			if !snake.MatchString(field) {
				t.Errorf("field %s of %s is not snake_case", field, name)
			}
		}
	}
	for path, methods := range doc.Paths {
		for method, op := range methods {
			var params []string
			for _, p := range op.Parameters {
				if params = append(params, p.Name); !snake.MatchString(p.Name) {
					t.Errorf("%s %s: parameter %s is not snake_case", method, path, p.Name)
				}
			}
			schema := op.Responses["200"].Content["application/json"].Schema
			if schema.Type != nil {
				t.Errorf("%s %s returns a bare %v", method, path, schema.Type)
			}
			paged := strings.Contains(schema.Ref, "/Page") && slices.Contains(params, "limit") && slices.Contains(params, "cursor")
			if paged != strings.HasPrefix(op.OperationID, "list_") {
				t.Errorf("%s returns %s and has the parameters %v", op.OperationID, schema.Ref, params)
			}
			if _, ok := op.Responses["default"].Content["application/problem+json"]; !ok {
				t.Errorf("%s does not document its errors", op.OperationID)
			}
		}
	}
}

func TestPanicIsAProblem(t *testing.T) {
	s, w, r := newServer(), httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, basePath+"/domains", nil)
	r.Header.Set("Authorization", "Bearer x")
	s.ServeHTTP(w, r)
	if p := checkProblem(t, w, http.StatusInternalServerError); strings.Contains(p.Detail, "nil") {
		t.Errorf("the response has internal text: %s", p.Detail)
	}
	if s.pending.total != 0 {
		t.Error("the request is still counted")
	}
}

func TestInternalTextIsHidden(t *testing.T) {
	s := newServer()
	for kind, status := range map[covey.Kind]int{covey.Internal: 500, covey.Corrupt: 500, covey.Unavailable: 503, covey.Unknown: 504, covey.DiskFull: 507} {
		p := s.explain(t.Context(), route{}, covey.Errorf(kind, "open /var/lib/covey")).(*huma.ErrorModel)
		if p.Status != status || strings.Contains(p.Detail, "/var") {
			t.Errorf("%v becomes %d %s", kind, p.Status, p.Detail)
		}
	}
}

func TestReadBody(t *testing.T) {
	for status, body := range map[int]io.Reader{
		http.StatusRequestEntityTooLarge: io.MultiReader(strings.NewReader(strings.Repeat(" ", maxBody+1))), // of unknown length
		http.StatusBadRequest:            iotest.ErrReader(io.ErrUnexpectedEOF),
	} {
		w := httptest.NewRecorder()
		if readBody(w, httptest.NewRequest(http.MethodPost, "/", body), maxBody) {
			t.Errorf("a body that should cause %d is accepted", status)
		}
		checkProblem(t, w, status)
	}
}

func TestConcurrencyLimits(t *testing.T) {
	var p pendingRequests
	client := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}) }
	for i := range maxPending {
		if !p.add(client(i / maxPendingPerClient)) {
			t.Fatalf("request %d is rejected", i)
		}
	}
	if p.add(client(200)) {
		t.Error("the total is not limited")
	}
	if p.remove(client(1)); p.add(client(0)) || !p.add(client(200)) {
		t.Error("clients are not limited separately")
	}
	synctest.Test(t, func(t *testing.T) {
		c := requestClass{slots: make(chan struct{}, 1)}
		if !c.acquire(t.Context()) || c.acquire(t.Context()) {
			t.Error("want exactly one slot")
		}
		if c.release(); !c.acquire(t.Context()) {
			t.Error("the slot was not released")
		}
	})
}

// Paging returns each item once, even if keys repeat, and accepts any cursor.
func FuzzPaging(f *testing.F) {
	f.Add("b a a a c  b", uint8(1), "")
	f.Add("a a a a a", uint8(0), position{Key: "a", Ties: 9}.cursor())
	f.Fuzz(func(t *testing.T, words string, limit uint8, forged string) {
		list := strings.Split(strings.ToValidUTF8(words[:min(len(words), 500)], ""), " ")
		self := func(s string) string { return s }
		p := Paging{Limit: int(limit) + 1, Cursor: forged}
		if _, err := pageOf(list, p, self); err != nil && covey.KindOf(err) != covey.Invalid {
			t.Fatal(err)
		}
		var got []string
		for p.Cursor = ""; len(got) <= len(list); {
			r, err := pageOf(list, p, self)
			if err != nil || len(r.Body.Items) > p.Limit {
				t.Fatal(r, err)
			}
			got = append(got, r.Body.Items...)
			if p.Cursor = r.Body.NextCursor; p.Cursor == "" {
				break
			}
		}
		if slices.Sort(list); !slices.Equal(got, list) {
			t.Errorf("got %q, want %q", got, list)
		}
	})
}
