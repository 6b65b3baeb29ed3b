package i18n_test

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
)

// The inputs have no letters, so any letter in the result is English that was not translated.
func TestRealErrorsAreRecognized(t *testing.T) {
	dir := directorytest.New(t)
	ann := directorytest.Add(t, dir, "ann@example.org", "")
	digits := covey.Address{Local: "1", Domain: "2"}
	long := strings.Repeat("1", 1<<20)
	_, badAddress := addrlist.Parse("1@")
	list := []error{
		badAddress,
		dir.CheckFilterForward(t.Context(), ann.Address, digits),
		(&rules.Vacation{Text: long}).Check(),
		(&rules.Vacation{Subject: long}).Check(),
		password.Policy{MinLength: 10}.Check("1", password.Owner{}),
		&submission.SenderError{From: digits},
		submission.ErrTooManyFiles,
		account.ErrContactsFull,
		feature.Forwarding.Err(),
		feature.Sharing.Err(),
		feature.SpamExceptions.Err(),
		feature.ExtendedFilters.Err(),
		feature.BodyFilters.Err(),
		exceedRecords(t, storage.PersonRecord),
		exceedRecords(t, storage.UserListRecord),
	}
	letter := regexp.MustCompile("[A-Za-z]")
	for i, err := range list {
		got := i18n.Pseudo.Error(err, "")
		if covey.BoundOf(err, "") == "" || letter.MatchString(got) {
			t.Errorf("error %d (%v) is shown as %q", i, err, got)
		}
	}
}

func exceedRecords(t *testing.T, kind storage.RecordKind) error {
	shards := mailboxtest.New(t, 1)
	for i := range storage.MaxRecords + 1 {
		change := storage.RecordChange{Kind: kind, Key: strconv.Itoa(i), Value: []byte{1}}
		cmd := storage.ChangeRecords{Account: 1, Time: shards.Now(), LimitPerKind: true, Changes: []storage.RecordChange{change}}
		if _, err := shards.Propose(t.Context(), 1, cmd); err != nil {
			return err
		}
	}
	return nil
}
