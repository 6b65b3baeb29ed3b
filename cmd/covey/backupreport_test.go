package main

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

func TestReportToOlderNode(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(data, admin.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	older := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `"versioning"`) || strings.Contains(string(body), `"split"`) {
			w.WriteHeader(http.StatusBadRequest)
			json.NewEncoder(w).Encode(admin.Error{Kind: core.Invalid, Message: `json: unknown field "versioning"`})
			return
		}
		io.WriteString(w, "{}")
	})}}
	older.Start()
	defer older.Close()
	client := admin.NewClient(data)
	defer client.Close()
	if err := reportBackup(t.Context(), client, admin.BackupOutcome{Run: "1", Versioning: "add a lifecycle rule", Split: &admin.BackupSplit{}}); err != nil {
		t.Error(err)
	}
}
