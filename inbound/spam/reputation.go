package spam

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/net/idna"
	"golang.org/x/net/publicsuffix"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/wire"
)

const (
	// authenticatedThreshold is the score that an authenticated sender's spam exceeds. A classifier
	// that is certain cannot reach it while the other is undecided.
	authenticatedThreshold = 0.75

	// trustedThreshold applies to a sender with a good reputation. Both classifiers must be certain.
	trustedThreshold = 0.99

	// minVotes is how many accounts must agree before a sender has a reputation.
	minVotes = 3
)

// A senderID is a hash of the domain or address that has a reputation, or 0 for none. Its lowest bit
// is 0, which leaves room for the class in a vote.
type senderID uint64

// senderOf returns the sender of a message for whose From domain SPF or DKIM has passed.
func senderOf(sum *message.Summary, authenticated string) senderID {
	if sum == nil || len(sum.Header.From) != 1 {
		return 0
	}
	from, _ := sum.Author().Key().Base()
	name, err := idna.ToASCII(from.Domain)
	if err != nil || name == "" || name != authenticated {
		return 0
	}
	if isSharedProvider(name) {
		name = from.Local + "@" + name
	}
	hash := sha256.Sum256([]byte(name))
	return senderID(binary.BigEndian.Uint64(hash[:]) &^ 1)
}

// authenticatedDomain returns the From domain of a stored message, if it was authenticated on arrival.
// Only delivery writes a prefix, so the header of an imported or uploaded message cannot claim that.
func authenticatedDomain(prefix []byte) string {
	if r := inbound.ReadReport(prefix); r.Decision.Authenticated && !r.Decision.Forged() {
		return r.DMARC.Domain
	}
	return ""
}

// isSharedProvider reports whether unrelated people have addresses in a domain. It ignores the
// suffix, because many providers have a domain in each country. A false match only makes a reputation
// harder to earn.
func isSharedProvider(domain string) bool {
	switch name, _, _ := strings.Cut(domain, "."); name {
	case "gmail", "googlemail", "googlegroups", "outlook", "hotmail", "live", "msn", "yahoo", "ymail", "rocketmail", "aol", "aim",
		"icloud", "me", "mac", "proton", "protonmail", "pm", "tuta", "tutanota", "fastmail", "hey", "duck", "zoho", "zohomail",
		"gmx", "web", "t-online", "freenet", "posteo", "mailbox", "bluewin", "orange", "wanadoo", "free", "sfr", "laposte",
		"libero", "virgilio", "seznam", "wp", "o2", "onet", "interia", "yandex", "ya", "rambler", "bk", "list", "inbox", "ukr",
		"qq", "foxmail", "163", "126", "sina", "naver", "daum", "hanmail", "rediffmail", "uol", "bol",
		"comcast", "verizon", "att", "sbcglobal", "cox", "btinternet", "sky", "bigpond", "substack":
		return true
	case "mail", "email": // but not mail.example.com
		return strings.Count(domain, ".") == 1
	}
	return false
}

// IsPublicProvider reports whether a domain is that of a known provider at which anyone can get an
// address. Unlike isSharedProvider, it does not match a subdomain such as list.example.org.
func IsPublicProvider(domain string) bool {
	registered, _ := publicsuffix.EffectiveTLDPlusOne(domain)
	return registered == domain && isSharedProvider(domain)
}

// votesKey is the key of the record that holds an account's votes. It sorts before indexKey.
const (
	votesKey     = "from"
	votesVersion = 1
	maxVotes     = 2000 // keeps the record within storage.MaxRecordValue
)

// A vote is the class of an account's latest lesson from one sender.
type vote struct {
	sender senderID
	class  Class
}

// votes are those of one account, oldest first. It has at most one for each sender.
type votes []vote

// apply records what the lessons say about their senders, and reports whether anything has changed.
func (v *votes) apply(lessons []lesson) (changed bool) {
	for _, l := range lessons {
		if l.sender == 0 || l.mode == implicit {
			continue
		}
		i := slices.IndexFunc(*v, func(o vote) bool { return o.sender == l.sender })
		switch same := i >= 0 && (*v)[i].class == l.class; {
		case l.mode == withdraw && !same, l.mode != withdraw && same, l.mode == ifNew && i >= 0:
			continue
		case i >= 0:
			*v = slices.Delete(*v, i, i+1)
		}
		if changed = true; l.mode != withdraw {
			*v = newest(append(*v, vote{l.sender, l.class}), maxVotes)
		}
	}
	return changed
}

func (v votes) encode() []byte {
	b := wire.AppendUint([]byte{votesVersion}, uint64(len(v)))
	for _, e := range v {
		b = binary.BigEndian.AppendUint64(b, uint64(e.sender)|uint64(e.class))
	}
	return b
}

// decodeVotes returns no votes for empty input.
func decodeVotes(b []byte) (v votes, err error) {
	if len(b) == 0 {
		return nil, nil
	}
	r := wire.NewReader(b)
	if r.Byte() != votesVersion {
		return nil, covey.Errorf(covey.Corrupt, "the record of senders' reputations has an unknown version")
	}
	for raw := range slices.Chunk(r.Raw(8*r.Count(8)), 8) {
		e := binary.BigEndian.Uint64(raw)
		v = append(v, vote{senderID(e &^ 1), Class(e & 1)})
	}
	return v, r.End()
}

// reputations counts the accounts that voted for each class, for the senders that have enough votes.
type reputations map[senderID][2]int

// tally counts the votes of all accounts. It sorts them.
func tally(all []vote) reputations {
	slices.SortFunc(all, func(a, b vote) int { return cmp.Compare(a.sender, b.sender) })
	r := make(reputations)
	var n [2]int
	for i, v := range all {
		if i > 0 && all[i-1].sender != v.sender {
			n = [2]int{}
		}
		if n[v.class]++; n[Good]+n[Spam] >= minVotes {
			r[v.sender] = n
		}
	}
	return r
}

// reported reports whether a sender has a bad reputation.
func (r reputations) reported(sender senderID) bool {
	n := r[sender]
	return n[Spam] >= minVotes && n[Spam] > 2*n[Good]
}

// judge returns the opinion on a score for an authenticated sender. A reputation needs more than two
// thirds of the votes, so one account can neither create nor destroy it.
func (r reputations) judge(sender senderID, score float64) (spam bool, detail string) {
	switch n := r[sender]; {
	case n[Good] >= minVotes && n[Good] > 2*n[Spam]:
		return score > trustedThreshold, fmt.Sprintf("sender trusted by %d accounts, spam above %.2f", n[Good], trustedThreshold)
	case r.reported(sender):
		return score >= Threshold, fmt.Sprintf("sender reported by %d accounts, spam from %.2f", n[Spam], Threshold)
	}
	return score > authenticatedThreshold, fmt.Sprintf("authenticated sender, spam above %.2f", authenticatedThreshold)
}
