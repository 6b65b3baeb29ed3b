package settings

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/service/brand"
	"github.com/covey-mail/covey/internal/service/brand/brandtest"
	"github.com/covey-mail/covey/node/admin"
)

// newStore returns a Store whose shards cannot be changed.
func newStore(t *testing.T, level uint32) Store {
	d, _ := directorytest.AtLevel(t, level)
	return Store{Directory: d, Hostname: "mx.example.org", AddShards: func(context.Context, int) error { return covey.Invalid }}
}

func current(t *testing.T, s Store) admin.Settings {
	t.Helper()
	c, err := s.Current()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// otherValue returns a valid value that differs from the current one.
func otherValue(s Setting, current json.RawMessage) json.RawMessage {
	for _, choice := range s.Type.Choices {
		if value, _ := s.Type.Parse(choice); string(value) != string(current) {
			return value
		}
	}
	switch {
	case s.Name == "trash_expiry":
		return encode(86400)
	case s.Name == "postmaster":
		return encode("postmaster@example.org")
	case s.Name == "login_domain":
		return encode("example.org")
	case s.Type.JSON == "integer":
		return encode(decode[int64](current) + 1)
	case s.Type.IsImage:
		return encode(brand.DataURL(brandtest.PNG(8, 8)))
	case s.Name == "webmail_url", s.Name == "help_url":
		return encode("https://mail.example.org")
	case s.Name == "time_zone":
		return encode("Asia/Tokyo")
	}
	return encode("mail.example.org")
}

func TestEverySettingChangesOnlyItself(t *testing.T) {
	for _, s := range Cluster() {
		if s.Name == "shards" || s.Name == "leader_zone" { // need nodes; see TestAPISettings and TestLeaderZone in node/nodetest
			continue
		}
		store := newStore(t, directory.Level)
		if err := store.Directory.AddDomain(t.Context(), "example.org"); err != nil { // for login_domain
			t.Fatal(err)
		}
		want := ValuesOf(current(t, store))
		value := otherValue(s, want[s.Field()])
		req, err := Decode[admin.Settings](Values{s.Field(): value})
		if err := errors.Join(err, store.Update(t.Context(), req)); err != nil {
			t.Fatalf("%s: %v", s.Name, err)
		}
		want[s.Field()] = value
		if d := cmp.Diff(want, ValuesOf(current(t, store))); d != "" {
			t.Errorf("%s (-want +got):\n%s", s.Name, d)
		}
	}
}

func TestEveryFieldIsDescribed(t *testing.T) {
	for f := range reflect.TypeFor[admin.Settings]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Type.Kind() == reflect.Pointer && !slices.ContainsFunc(Cluster(), func(s Setting) bool { return s.Field() == name }) {
			t.Errorf("admin.Settings.%s is not in the table", f.Name)
		}
	}
	for _, s := range Account() {
		value, _ := s.Type.Parse(map[string]string{"boolean": "on", "integer": "1", "string": "x"}[s.Type.JSON])
		if req, err := Decode[admin.UserRequest](Values{s.Field(): value}); err != nil || ValuesOf(req)[s.Field()] == nil {
			t.Errorf("admin.UserRequest has no field for %s: %v", s.Name, err)
		}
	}
}

func TestInvalidRequestChangesNothing(t *testing.T) {
	store := newStore(t, directory.Level)
	before := store.Directory.Applied()
	for _, r := range []admin.Settings{
		{Replicas: new(2)}, {Shards: new(0)}, {MTASTS: new("strict")}, {ClientHostname: new("mail")}, {AuthservID: new("a b")},
		{QueueLifetime: new(int64(0))}, {DelayWarning: new(int64(-1))}, {MXHostnames: new("mx")}, {SPFInclude: new("a b")},
		{KeepDeleted: new(int64(-1))}, {RebuildAfter: new(int64(1<<55 + 600))}, // the latter wraps around to 10 minutes
	} {
		r.TimeZone, r.JunkFiling, r.Quota = new("Asia/Tokyo"), new(false), new(int64(1<<30))
		if err := store.Update(t.Context(), r); !errors.Is(err, covey.Invalid) || store.Directory.Applied() != before {
			t.Fatalf("%s: got %v after %d commands", encode(r), err, store.Directory.Applied()-before)
		}
	}
}

func TestLevel(t *testing.T) {
	store := newStore(t, directory.LevelTimeZone-1)
	err := store.Update(t.Context(), admin.Settings{TimeZone: new("Asia/Tokyo"), MTASTS: new("none")})
	if !errors.Is(err, covey.Unavailable) || !strings.Contains(covey.BoundOf(err, ""), "time_zone") || store.Directory.MTASTS() != "testing" {
		t.Errorf("got %v, and the mode %s", err, store.Directory.MTASTS())
	}
	if err := store.Update(t.Context(), admin.Settings{TimeZone: new("UTC"), MTASTS: new("none")}); err != nil {
		t.Error(err)
	}
}

var rewrite = flag.Bool("rewrite", false, "regenerate docs/reference/settings.md")

const regenerate = "go test ./internal/admin/settings -run TestReference -rewrite"

func TestReferenceIsCurrent(t *testing.T) {
	const path = "../../../docs/reference/settings.md"
	want := "<!-- Generated from the code. Do not edit; run: " + regenerate + ` -->

# Settings

A setting applies to the whole cluster, and a change takes effect without a restart. For what is
specific to a node, see the [configuration reference](configuration.md).

In the API, sizes are in bytes, durations are in seconds, and on and off are
` + "`true` and `false`" + `.

## Cluster settings

Change these with [` + "`covey cluster set`" + `](commands.md#covey-cluster-set), on the Settings page of the
[console](../guides/console.md), or with ` + "`PATCH /api/v1/settings`" + ` in the [API](../guides/console.md#http-api). Operators can change
them, and read-only admins can see them. If one value in a request is invalid, nothing is changed.

The defaults are those of a new cluster. An [upgraded cluster](upgrade-notes.md) can differ.

| Flag | API field | Default | Description |
|---|---|---|---|
`
	for _, s := range Cluster() {
		want += fmt.Sprintf("| `--%s %s` %s", s.Flag(), strings.ReplaceAll(s.Type.Placeholder, "|", `\|`), referenceRow(s, "empty"))
	}
	want += `
## Account options

Change these with [` + "`covey user set`" + `](commands.md#covey-user-set), on the account's pages in the console, or with
` + "`PATCH /api/v1/accounts/{address}`" + `. An option without a default is an action: ` + "`true`" + ` performs it once.

| Option | API field | Default | Description |
|---|---|---|---|
`
	for _, s := range Account() {
		want += "| " + s.Label + " " + referenceRow(s, "")
	}
	for _, o := range AccountOptions().Rows {
		want += "| " + o.Label + " " + referenceRow(o, "empty")
	}
	want += `
## Domain options

Change these with [` + "`covey domain set`" + `](commands.md#covey-domain-set), on the domain's page in the console, or with
` + "`PATCH /api/v1/domains/{domain}`. In the API, `default` is `-1` and a duration of `off` is `0`." + `

| Option | API field | Default | Description |
|---|---|---|---|
`
	for _, o := range DomainOptions().Rows {
		want += "| " + o.Label + " " + referenceRow(o, "empty")
	}
	if *rewrite {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if d := cmp.Diff(want, string(got)); err != nil || d != "" {
		t.Errorf("%s is out of date (read error: %v). To regenerate it, run\n\t%s\n(-want +got):\n%s", path, err, regenerate, d)
	}
}

func referenceRow(s Setting, noDefault string) string {
	def, help := "`"+s.Default+"`", s.Help
	switch s.Default {
	case "":
		def = noDefault
	case "-1":
		def = "the cluster's"
	}
	if s.LowerOnHost {
		help += " The console and the API can only raise it."
	}
	if s.OperatorOnly {
		help += " Domain admins cannot set it."
	}
	return fmt.Sprintf("| `%s` | %s | %s |\n", s.APIField(), def, help)
}
