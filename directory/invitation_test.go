package directory

import (
	"errors"
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

func sampleInvitation(id covey.AccountID) Invitation {
	return Invitation{id, [32]byte{1, 31: 2}, time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC), Issuer{"console", "ann@a.example", 7, "stamp"}}
}

func invitationSamples() []Command {
	i := sampleInvitation(300)
	return []Command{addInvitations{[]Invitation{i}}, acceptInvitation{300, i.Hash, "{SHA}hash", "verifier", testTime}, cancelInvitation{300}}
}

// withInvitation is withShares with an invitation for alice.
func withInvitation(t *testing.T) (local, Invitation) {
	l, i := withShares(t), sampleInvitation(2)
	l.must(SetShare{Share{3, 2, Rights{ReadOnly: true}}}, addInvitations{[]Invitation{i}})
	return l, i
}

func acceptAt(i Invitation, now time.Time) Command {
	return acceptInvitation{i.Account, i.Hash, "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=", "", now}
}

func TestWhatCancelsAnInvitation(t *testing.T) {
	alice, other := at("alice"), sampleInvitation(2)
	other.Hash[0]++
	block := Authenticator{accountControl, loginBlockName, []byte{loginBlockVersion, byte(BlockedSecuring), 0}}
	for name, tt := range map[string]struct {
		changes []Command // the later ones undo the first
		valid   bool
	}{
		"use":         {changes: []Command{acceptAt(sampleInvitation(2), testTime)}},
		"a new link":  {changes: []Command{addInvitations{[]Invitation{other}}}},
		"canceling":   {changes: []Command{cancelInvitation{2}}},
		"password":    {changes: []Command{SetPassword{Account: 2, Hash: "{SHA}0JQeaNqPOBUf+Gph/Fn3xc+fyqI="}, SetPassword{Account: 2, Hash: addAccount("alice").Accounts[0].Hash}}},
		"import":      {changes: []Command{AddAccounts{Accounts: []NewAccount{{Address: alice, Hash: "{SHA}0JQeaNqPOBUf+Gph/Fn3xc+fyqI="}}, Update: true}}},
		"rename":      {changes: []Command{RenameAccount{alice, at("ann")}, RenameAccount{at("ann"), alice}}},
		"disabling":   {changes: []Command{SetAccount{Address: alice, Disabled: new(true)}, SetAccount{Address: alice, Disabled: new(false)}}},
		"undelete":    {changes: []Command{RetainAccount{alice, testTime}, ReviveAccount{Account: 2}}},
		"new owner":   {changes: []Command{RemoveAccount{alice, testTime}, addAccount("alice")}},
		"role":        {changes: []Command{SetRole{Admin{2, Grant{Role: ReadOnly}}}, SetRole{Admin{Account: 2}}}},
		"share":       {changes: []Command{RemoveShare{1, 2}, SetShare{Share{Owner: 1, Delegate: 2}}, RemoveShare{1, 2}}},
		"more rights": {changes: []Command{SetShare{Share{Owner: 3, Delegate: 2}}, SetShare{Share{3, 2, Rights{ReadOnly: true}}}}},
		"securing": {changes: []Command{
			SetAuthenticator{Account: 2, Authenticator: block, End: true},
			SetAuthenticator{Account: 2, Authenticator: Authenticator{accountControl, loginBlockName, nil}, Was: block.Value},
		}},

		"fewer rights":     {[]Command{SetShare{Share{Owner: 1, Delegate: 2}}, RemoveShare{3, 2}}, true},
		"sharing its mail": {[]Command{SetShare{Share{Owner: 2, Delegate: 1}}}, true},
		"quota and logout": {[]Command{SetAccount{Address: alice, Quota: new(int64(5))}, EndLogons{alice}}, true},
		"migration":        {[]Command{SetMigrating{2, true}, SetMigrating{2, false}}, true},
		"move":             {[]Command{MoveAccount{Account: 2, From: 1, To: 1}}, true},
		"another account":  {[]Command{SetPassword{Account: 3, Hash: "{SHA}0JQeaNqPOBUf+Gph/Fn3xc+fyqI="}, cancelInvitation{1}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			l, i := withInvitation(t)
			l.must(tt.changes...)
			if err := l.submit(t.Context(), acceptAt(i, testTime)); tt.valid && err != nil || !tt.valid && !errors.Is(err, ErrNoInvitation) {
				t.Errorf("accepting: %v; want valid %v", err, tt.valid)
			}
		})
	}
}

func TestInvitationExpires(t *testing.T) {
	l, i := withInvitation(t)
	if got, err := l.Invitation(2); err != nil || got != i {
		t.Errorf("stored %+v, %v", got, err)
	}
	if err := l.submit(t.Context(), acceptAt(i, i.Expires)); !errors.Is(err, ErrNoInvitation) {
		t.Errorf("accepting when it expires: %v", err)
	}
	l.now = func() time.Time { return i.Expires }
	if got, err := l.Invitation(2); err != nil || got != (Invitation{}) {
		t.Errorf("an expired invitation is %+v, %v", got, err)
	}
}

// The link may have been used or canceled since the backup.
func TestRestoreBringsNoInvitationBack(t *testing.T) {
	l, i := withInvitation(t)
	restored := newLocal(t, 1, Level)
	restored.load(l.pages(nil))
	if err := restored.submit(t.Context(), acceptAt(i, testTime)); !errors.Is(err, ErrNoInvitation) {
		t.Errorf("accepting in a restored cluster: %v", err)
	}
	if c, err := l.Credentials(t.Context(), at("alice")); err != nil || len(c.Authenticators) > 0 {
		t.Errorf("authenticators %v, %v", c.Authenticators, err)
	}
}

func TestAddInvitationsRejects(t *testing.T) {
	l := withShares(t)
	l.must(SyncAccount{NewAccount: NewAccount{Address: at("sql")}, Time: testTime}, SetAccount{Address: at("bob"), Disabled: new(true)})
	got, err := l.AddInvitations(t.Context(), []Invitation{sampleInvitation(2), sampleInvitation(3), sampleInvitation(4), sampleInvitation(5)})
	if err != nil {
		t.Fatal(err)
	}
	for n, want := range []error{nil, covey.Conflict, covey.Denied, covey.NotFound} {
		if stored, _ := l.Invitation(covey.AccountID(n + 2)); !errors.Is(got[n], want) || (stored.Account != 0) != (want == nil) {
			t.Errorf("account %d: %v, want %v; stored %+v", n+2, got[n], want, stored)
		}
	}
	if _, err := l.AddInvitations(t.Context(), make([]Invitation, MaxBatch+1)); !errors.Is(err, covey.Invalid) {
		t.Errorf("too many: %v", err)
	}
}

func TestSetWebmailURL(t *testing.T) {
	l := newLocal(t, 1, Level)
	for text, valid := range map[string]bool{
		"": true, "https://mail.example.org/": true, "http://[::1]:8080": true, "mail.example.org": false, "https://": false, "ftp://a.example": false,
		"https://a.example/mail": false, "https://a.example?x": false, "https://a.example#x": false, "https://u@a.example": false, "https://a.example\nx": false,
	} {
		if err := l.SetWebmailURL(t.Context(), text); (err == nil) != valid {
			t.Errorf("%q: %v", text, err)
		}
	}
}
