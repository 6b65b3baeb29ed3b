package directory

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"
)

func readGolden(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func consoleSamples() []Command {
	key := SessionKey{1, 31: 2}
	return []Command{StartConsoleSession{300, key, testTime, testTime.Add(time.Hour)}, EndConsoleSession{key}}
}

func TestLaterCommandsKeepTheirEncoding(t *testing.T) {
	for file, commands := range map[string][]Command{
		"commands-recovery.golden":  recoverySamples(),
		"commands-grow.golden":      growSamples(),
		"commands-admin.golden":     adminSamples(),
		"commands-console.golden":   consoleSamples(),
		"commands-share.golden":     shareSamples(),
		"commands-reference.golden": referenceSamples(),
		"commands-list.golden":      listSamples(),
		"commands-exception.golden": exceptionSamples(),
		"commands-creatorid.golden": creatorIDSamples(),
		"commands-standby.golden":   standbySamples(),
		"commands-creator.golden":   creatorSamples(),
		"commands-invite.golden":    invitationSamples(),
		"commands-text.golden":      textSamples(),
		"commands-finalize.golden":  finalizeSamples(),
		"commands-option.golden":    optionSamples(),
		"commands-hosting.golden":   hostingSamples(),
		"commands-quota.golden":     quotaSamples(),
		"commands-route.golden":     routeSamples(),
		"commands-rule.golden":      mailRuleSamples(),
		"commands-lmtp.golden":      applicationSamples(),
		"commands-language.golden":  languageSamples(),
		"commands-calendar.golden":  calendarSamples(),
		"commands-domain.golden":    domainSamples(),
		"commands-control.golden":   {SetAuthenticator{Account: 1, Authenticator: Authenticator{accountControl, "n", []byte("v")}}},
	} {
		var got strings.Builder
		for _, c := range commands {
			fmt.Fprintf(&got, "%T %x\n", c, Encode(c))
			if again, err := Decode(Encode(c)); err != nil || !cmp.Equal(c, again, cmpopts.EquateEmpty(), cmp.AllowUnexported(EditAlias{}), equateNetworks) {
				t.Errorf("%T decodes as %+v, %v", c, again, err)
			}
		}
		if diff := cmp.Diff(readGolden(t, file), got.String()); diff != "" {
			t.Errorf("%s (-golden +got):\n%s", file, diff)
		}
	}
}

// withLinkedAdmin returns a directory with a role, a token, an OpenID Connect link and an audit entry.
func withLinkedAdmin(t *testing.T) local {
	l := withAdmin(t)
	l.must(AddToken{sampleToken}, RequireTwoFactor{"b.example", true}, RecordAudit{[]AuditEntry{sampleEntry}},
		SetAuthenticator{Account: 1, Authenticator: sampleIdentity.authenticator()})
	return l
}

func TestDumpWithAdminsKeepsItsEncoding(t *testing.T) {
	var stored []*Dump
	if err := json.Unmarshal([]byte(readGolden(t, "dump-admin.json")), &stored); err != nil {
		t.Fatal(err)
	}
	l := newLocal(t, 1, Level)
	l.load(stored)
	got, want := l.pages(nil), withLinkedAdmin(t).pages(nil)
	got[0].Head.Version = want[0].Head.Version
	delete(want[0].Head.Texts, textSpamSignals) // the dump is older, so loading it turns them off
	delete(want[0].Head.Texts, textSpamAutolearn)
	delete(want[0].Head.Texts, loginDomainText)
	delete(want[0].Head.Texts, textSendLimits)
	delete(want[0].Head.Texts, textCompression)
	delete(want[0].Head.Texts, textAdvertiseSCRAM)
	delete(want[0].Head.Texts, hideClientText)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +loaded):\n%s", diff)
	}
	if a, err := l.ByIdentity(t.Context(), sampleIdentity); err != nil || a.ID != 1 {
		t.Errorf("the identity belongs to account %d, %v", a.ID, err)
	}
}

// A database with the stored tables of format 11 gets those of the current format, and keeps its rows.
func TestFormat11Migrates(t *testing.T) {
	source, path := filepath.Join(t.TempDir(), "source"), filepath.Join(t.TempDir(), "directory.db")
	s := openState(t, source)
	s.Apply(history(100))
	wantIndex, wantHash := s.Hash()
	wantTables, err := s.db.tables()
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}

	var script, indexes string
	for _, sql := range strings.SplitAfter(readGolden(t, "format11.sql"), ";\n") {
		if rest, ok := strings.CutPrefix(sql, "CREATE TABLE "); ok {
			table, columns := strings.Fields(rest)[0], "*"
			if table == "alias" {
				columns = "domain, local, position, target_local, target_domain, origin, options"
			}
			script += sql + fmt.Sprintf("INSERT INTO main.%s SELECT %s FROM source.%[1]s;", table, columns)
		} else {
			indexes += sql
		}
	}
	script += indexes + "PRAGMA user_version = 11;"
	conn, err := sqlite.OpenConn(path, sqlite.OpenReadWrite, sqlite.OpenCreate)
	if err != nil {
		t.Fatal(err)
	}
	err = sqlitex.ExecuteTransient(conn, "ATTACH ? AS source", &sqlitex.ExecOptions{Args: []any{source}})
	if err := errors.Join(err, sqlitex.ExecuteScript(conn, script, nil), conn.Close()); err != nil {
		t.Fatal(err)
	}

	s = openState(t, path)
	if index, hash := s.Hash(); index != wantIndex || hash != wantHash {
		t.Errorf("hash %x at index %d, want %x at %d", hash, index, wantHash, wantIndex)
	}
	tables, err := s.db.tables()
	if diff := cmp.Diff(wantTables, tables); err != nil || diff != "" {
		t.Errorf("%v, tables (-want +got):\n%s", err, diff)
	}
	for _, err := range s.Check(t.Context()) {
		t.Error(err)
	}
}
