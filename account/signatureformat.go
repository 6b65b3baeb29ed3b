package account

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
)

// The formatted version of a signature is stored next to its text, as
//
//	version (1 byte)  length of the HTML (4, big-endian)  SHA-256 of the text, a zero byte and the HTML (32)  HTML
//
// It is split into storage.PreferencesRecords whose keys are formattingPrefix, the key of the text's
// record, a space and two digits. The checksum covers the text because an earlier version, or a
// restore, can change the text alone. The formatting is then ignored.
const (
	formattingPrefix  = "html "
	formattingVersion = 1
	formattingHeader  = 1 + 4 + sha256.Size

	maxSignatureHTML = 128 << 10 // bytes of one signature, with its images
	maxFormatting    = 2 << 20   // bytes in an account, all of which are read for each new message
)

func formattingKey(key string, part int) string {
	return fmt.Sprintf("%s%s %02d", formattingPrefix, key, part)
}

// encodeFormatting returns nil for a signature without formatting.
func encodeFormatting(s Signature) []byte {
	if s.HTML == "" {
		return nil
	}
	sum := sha256.Sum256([]byte(s.Text + "\x00" + s.HTML))
	return slices.Concat(binary.BigEndian.AppendUint32([]byte{formattingVersion}, uint32(len(s.HTML))), sum[:], []byte(s.HTML))
}

// decodeFormatting returns the HTML in b, or "" unless it is intact and belongs to the text.
func decodeFormatting(b []byte, text string) string {
	if len(b) < formattingHeader {
		return ""
	}
	html := b[formattingHeader:]
	html = html[:min(uint64(len(html)), uint64(binary.BigEndian.Uint32(b[1:])))] // a restore can add parts of a longer version
	s := Signature{text, string(html)}
	if !bytes.HasPrefix(b, encodeFormatting(s)) {
		return ""
	}
	return s.HTML
}

// storedFormatting is the joined value and the keys of the records for one signature.
type storedFormatting struct {
	value []byte
	keys  []string
}

// joinFormatting collects the formatting in sorted records, by the key of the text's record.
func joinFormatting(records []storage.Record) map[string]storedFormatting {
	all := make(map[string]storedFormatting)
	for _, r := range records {
		if key, ok := strings.CutPrefix(r.Key, formattingPrefix); ok && len(key) > len(" 00") {
			key = key[:len(key)-len(" 00")]
			all[key] = storedFormatting{append(all[key].value, r.Value...), append(all[key].keys, r.Key)}
		}
	}
	return all
}

// AllHTML returns the formatted versions of all signatures, including those of every delegate.
func (s Signatures) AllHTML() iter.Seq[string] { return maps.Values(s.html) }

// SetFormatting stores the formatted versions of the default signature and of the signatures of some
// aliases. Each takes effect while its text is the one stored by UpdatePreferences or SetSignatures.
func (u *User) SetFormatting(ctx context.Context, main Signature, aliases map[covey.Address]Signature) error {
	return u.setFormatting(ctx, signaturesByKey(main, aliases))
}

// CheckSignatures returns the error with which SetFormatting would reject the signatures. Call it
// before storing their texts, because a new text invalidates the old formatting.
func (u *User) CheckSignatures(ctx context.Context, main Signature, aliases map[covey.Address]Signature) error {
	_, err := u.planFormatting(ctx, signaturesByKey(main, aliases))
	return err
}

func signaturesByKey(main Signature, aliases map[covey.Address]Signature) map[string]Signature {
	byKey := map[string]Signature{preferencesKey: main}
	for addr, s := range aliases {
		byKey[aliasKey(addr)] = s
	}
	return byKey
}

// setFormatting checks the limits, and then replaces each signature's records in a command of its own.
func (u *User) setFormatting(ctx context.Context, byKey map[string]Signature) error {
	commands, err := u.planFormatting(ctx, byKey)
	if err != nil {
		return err
	}
	for _, changes := range commands {
		if err := u.mail.ChangeRecords(ctx, changes...); err != nil {
			return err
		}
	}
	return nil
}

// planFormatting checks the limits and the cluster level, and returns the changes for each signature.
func (u *User) planFormatting(ctx context.Context, byKey map[string]Signature) ([][]storage.RecordChange, error) {
	records, err := u.mail.Records(ctx, storage.PreferencesRecord)
	if err != nil {
		return nil, err
	}
	old, total, grows := joinFormatting(records), 0, false
	for _, stored := range old {
		total += len(stored.value)
	}
	var commands [][]storage.RecordChange
	for key, s := range byKey {
		if s.Text, err = cleanSignature(s.Text); err != nil {
			return nil, err
		}
		if len(s.HTML) > maxSignatureHTML {
			return nil, covey.Errorf(covey.TooBig, "%w", covey.Bound("This signature has too much formatting."))
		}
		if value := encodeFormatting(s); !bytes.Equal(value, old[key].value) {
			total, grows = total+len(value)-len(old[key].value), grows || len(value) > len(old[key].value)
			commands = append(commands, replaceFormatting(key, old[key].keys, value))
		}
	}
	if grows && total > maxFormatting {
		return nil, covey.Errorf(covey.TooBig, "%w", covey.Boundf("The signatures in a mailbox can use at most %d MB together. Use a smaller logo.", maxFormatting>>20))
	}
	if grows && !feature.FormattedSignatures.On(u.cfg.Directory.Level()) { // an earlier version would send a message without its logo
		return nil, feature.FormattedSignatures.Err()
	}
	return commands, nil
}

func replaceFormatting(key string, oldKeys []string, value []byte) (changes []storage.RecordChange) {
	for _, old := range oldKeys {
		changes = append(changes, dropPreference(old))
	}
	for i, part := range slices.Collect(slices.Chunk(value, storage.MaxRecordValue)) {
		changes = append(changes, storage.RecordChange{Op: storage.PutRecord, Kind: storage.PreferencesRecord, Key: formattingKey(key, i), Value: part})
	}
	return changes
}
