package pickup

import (
	"context"
	"encoding/json"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/textedit"
)

// accountText is the directory's text that stores a setting as JSON.
const accountText = "host-mail"

// A setting names the account that sends the host's mail.
type setting struct {
	Enabled bool            `json:"enabled"` // if false, the messages that were already accepted are still sent
	Account covey.AccountID `json:"account"`
	Created time.Time       `json:"created"` // a restore can give the ID to another account
	Address string          `json:"address"` // when host mail was enabled
}

func readSetting(dir *directory.Service) setting { return decodeSetting(dir.Text(accountText)) }

func decodeSetting(text string) (h setting) {
	_ = json.Unmarshal([]byte(text), &h) // an unreadable setting names no account
	return h
}

// Enable makes a the account for the host's mail on all nodes.
func (s *Service) Enable(ctx context.Context, a directory.Account) error {
	return s.store(ctx, setting{Enabled: true, Account: a.ID, Created: a.Created, Address: a.Address.String()})
}

// Disable makes the sendmail command reject new messages on all nodes.
func (s *Service) Disable(ctx context.Context) error {
	if err := s.cfg.Directory.CatchUp(ctx); err != nil {
		return err
	}
	if !s.Configured() { // the drop directory may belong to another installation
		return nil
	}
	defer s.Publish()
	return textedit.Update(ctx, s.cfg.Directory, accountText, func(old string) (string, error) {
		h := decodeSetting(old)
		if !h.Enabled {
			return old, nil
		}
		h.Enabled = false
		text, err := json.Marshal(h)
		return string(text), err
	})
}

func (s *Service) store(ctx context.Context, h setting) error {
	text, err := json.Marshal(h)
	if err != nil {
		return err
	}
	if err := s.cfg.Directory.SetText(ctx, accountText, string(text)); err != nil {
		return err
	}
	s.Publish()
	return nil
}

// Configured reports whether host mail has ever been enabled.
func (s *Service) Configured() bool { return s.cfg.Directory.Text(accountText) != "" }

// account returns the host's account. Every error is temporary, because the operator can name another.
func (s *Service) account(ctx context.Context) (directory.Account, error) {
	h := readSetting(s.cfg.Directory)
	c, err := s.cfg.Directory.ActiveSender(ctx, h.Account)
	if err == nil && !c.Created.Equal(h.Created) {
		err = covey.NotFound
	}
	if err != nil {
		return directory.Account{}, covey.Errorf(covey.Unavailable, "the account for host mail, %s, cannot send: %v", h.Address, err)
	}
	return c.Account, nil
}
