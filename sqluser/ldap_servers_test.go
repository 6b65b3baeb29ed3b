package sqluser

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/testenv/ldapstub"
)

// A stubSite is a Service whose source is an ldapstub.Server.
type stubSite struct {
	*Service
	t *testing.T
}

func newStubSite(t *testing.T, level uint32) stubSite {
	secrets := []peer.Secret{newSecret(t)}
	s := New(Config{Secrets: func() []peer.Secret { return secrets }, Logger: slog.New(slog.DiscardHandler)})
	dir, _ := directorytest.AtLevel(t, level)
	directorytest.Add(t, dir, "local@example.org", "")
	s.Open(dir)
	t.Cleanup(func() {
		if r := s.resolver.Load(); r != nil {
			r.close()
		}
	})
	return stubSite{s, t}
}

func (s stubSite) use(settings string) {
	s.t.Helper()
	if err := s.Set(s.t.Context(), settings); err != nil {
		s.t.Fatal(err)
	}
}

// lookUp queries the server, waits for the result, and returns the account, if there is one.
func (s stubSite) lookUp(local string) directory.Credentials {
	s.t.Helper()
	addr := covey.Address{Local: local, Domain: "example.org"}
	q, err := s.resolver.Load().beginEarly(addr, true, time.Hour)
	if q != nil {
		<-q.done
		err = q.err
	}
	if err != nil {
		s.t.Fatalf("look up %s: %v", local, err)
	}
	c, _ := s.dir.StoredCredentials(addr)
	return c
}

func (s stubSite) expectTry(local, targets string, notes ...string) {
	s.t.Helper()
	got, err := s.Try(s.t.Context(), "", covey.Address{Local: local, Domain: "example.org"})
	if err != nil || strings.ReplaceAll(fmt.Sprint(got.Targets), "@example.org", "") != "["+targets+"]" || len(got.Notes) != len(notes) {
		s.t.Fatalf("try %s: %v, notes %q, error %v; want %s and %q", local, got.Targets, got.Notes, err, targets, notes)
	}
	for i, note := range notes {
		if !strings.Contains(got.Notes[i], note) {
			s.t.Errorf("try %s: note %q, want %q", local, got.Notes[i], note)
		}
	}
}

func putUser(stub *ldapstub.Server, name, parent string, lines ...string) {
	stub.Put("uid="+name+","+parent+ldapstub.Base, append(lines, "objectClass: inetOrgPerson", "uid: "+name, "mail: "+name+"@example.org", "userPassword: "+name)...)
}

func TestUserDeletedInLLDAP(t *testing.T) {
	stub, s := ldapstub.Start(t, ldapstub.LLDAP), newStubSite(t, directory.Level)
	for i := range 20 {
		putUser(stub, fmt.Sprint("u", i), "ou=people,")
	}
	s.use(stub.Settings("openldap"))
	c := s.lookUp("u3")
	if err := s.CheckPassword(t.Context(), c, "u3"); err != nil {
		t.Fatal(err)
	}
	stub.Put("uid=u3,ou=people," + ldapstub.Base)
	if c = s.lookUp("u3"); c.Origin != directory.Withdrawn || s.lookUp("unknown").ID != 0 || s.Problem() != "" {
		t.Errorf("account %+v, problem %q", c.Account, s.Problem())
	}
}

func TestFreeIPA(t *testing.T) {
	const active, preserved = "cn=users,cn=accounts,", "cn=deleted users,cn=accounts,cn=provisioning,"
	stub, s := ldapstub.Start(t, ldapstub.Standard), newStubSite(t, directory.Level)
	putUser(stub, "ann", active, "entryUUID: 1", "ipaUniqueID: 2", "krbPrincipalExpiration: 29990101000000Z", "krbPasswordExpiration: 29990101000000Z")
	putUser(stub, "ann", "cn=users,cn=compat,")
	putUser(stub, "off", active, "nsAccountLock: TRUE")
	putUser(stub, "temp", active, "krbPrincipalExpiration: 20200101000000Z")
	putUser(stub, "stale", active, "krbPasswordExpiration: 20200101000000Z")
	putUser(stub, "left", preserved, "nsAccountLock: TRUE")
	s.use(stub.Settings("freeipa"))
	ann, stale := s.lookUp("ann"), s.lookUp("stale")
	if ann.Disabled || stale.Disabled || !s.lookUp("off").Disabled || !s.lookUp("temp").Disabled || s.lookUp("left").ID != 0 {
		t.Error("only off and temp must be disabled, and left must not exist")
	}
	if valid, expired := s.CheckPassword(t.Context(), ann, "ann"), s.CheckPassword(t.Context(), stale, "stale"); valid != nil || !errors.Is(expired, covey.Denied) {
		t.Errorf("valid password: %v; expired password: %v", valid, expired)
	}
	s.expectTry("stale", "", "password has expired")

	for _, schema := range []string{"openldap", "freeipa"} {
		if s.use(stub.Settings(schema)); s.lookUp("ann").Hash != ann.Hash {
			t.Errorf("a switch to the schema %s replaces the user", schema)
		}
	}
	putUser(stub, "ann", active, "ipaUniqueID: 3")
	if s.lookUp("ann").Hash == ann.Hash {
		t.Error("a new user with the same DN keeps the account's credentials")
	}
}

func TestTryNamesWhatIsLeftOut(t *testing.T) {
	stub, s := ldapstub.Start(t, ldapstub.GlobalCatalog), newStubSite(t, directory.Level)
	put := func(rdn string, lines ...string) string {
		stub.Put(rdn+","+ldapstub.Base, lines...)
		return "member: " + rdn + "," + ldapstub.Base
	}
	ann := put("cn=ann", "objectClass: user", "mail: ann@example.org", "userAccountControl: 512", "accountExpires: 0")
	put("cn=all", "objectClass: group", "mail: all@example.org", ann,
		put("cn=team,dc=child", "objectClass: group", "groupType: 2", put("cn=kid,dc=child", "objectClass: user", "mail: kid@example.org")),
		put("cn=contact", "objectClass: contact", "mail: contact@example.org"), put("cn=local", "objectClass: contact", "mail: local@example.org"))
	s.use(stub.Settings("active-directory"))
	s.expectTry("all", "ann contact local", "cn=team,dc=child", "cn=contact,dc=example,dc=org has no mailbox")
	s.expectTry("ann", "", "accountExpires")
}

func TestNewLDAPFeaturesWaitForUpgrade(t *testing.T) {
	stub := ldapstub.Start(t, ldapstub.Standard)
	putUser(stub, "ann", "", "gidNumber: 7")
	putUser(stub, "bob", "", "gidNumber: 7")
	stub.Put("cn=unix,"+ldapstub.Base, "objectClass: posixGroup", "mail: unix@example.org", "gidNumber: 7", "memberUid: ann")

	s := newStubSite(t, directory.LevelLDAP-1)
	if err := s.Set(t.Context(), stub.Settings("freeipa")); !errors.Is(err, covey.Unavailable) || s.Text() != "" {
		t.Errorf("set the schema freeipa: %v, stored %q", err, s.Text())
	}
	s.use(stub.Settings("openldap"))
	s.expectTry("unix", "ann", "bob@example.org is skipped")

	s = newStubSite(t, directory.LevelLDAP)
	s.use(stub.Settings("freeipa"))
	s.expectTry("unix", "ann bob")
}
