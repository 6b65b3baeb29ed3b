package admin

import (
	"time"
)

// A Key is a DKIM signing key of a domain.
type Key struct {
	Domain   string     `json:"domain"`
	Selector string     `json:"selector"`
	State    KeyState   `json:"state"`
	Made     time.Time  `json:"made"`            // when it was created
	Signs    time.Time  `json:"signs"`           // when it began signing, or the latest time at which it will
	Ended    *time.Time `json:"ended,omitempty"` // when a newer key replaced it
}

// A KeyState is the stage of a key's life cycle.
type KeyState string

// The states of a key. KeySigns is the active key, which signs new mail.
const (
	KeySigns  KeyState = "signs"
	KeyWaits  KeyState = "waits"  // waiting for its DNS record to be published
	KeyOld    KeyState = "old"    // no longer signs, but mail signed with it may be in transit
	KeyClosed KeyState = "closed" // unreadable: the cluster secret that encrypted it has been lost
)

// A KeyRequest imports an existing key, or names a key to remove.
type KeyRequest struct {
	Domain   string `json:"domain"`
	Selector string `json:"selector,omitempty"` // if empty, one is generated
	PEM      string `json:"pem"`                // private key to import
}

// A DNSRequest requests the DNS records that a domain needs.
type DNSRequest struct {
	Domain string `json:"domain"`
	Check  bool   `json:"check,omitempty"` // also compare them with the published records
}

// A DNSAnswer holds the records and notes for the operator.
type DNSAnswer struct {
	Records []DNSRecord `json:"records"`
	Notes   []string    `json:"notes"`

	// Optional are the records for MTA-STS and the setup of mail clients. Mail works without them.
	Optional []DNSRecord `json:"optional,omitempty"`

	Activation *Activation `json:"activation,omitempty"` // with Check, for a pending domain
}

// An Activation says whether an operator can activate a pending domain.
type Activation struct {
	MX      bool   `json:"mx"`      // its preferred MX is this cluster
	Ready   bool   `json:"ready"`   // one of its DKIM keys is published too
	Message string `json:"message"` // the state and the next step
}

// A DNSRecord is a record to publish.
type DNSRecord struct {
	Purpose string `json:"purpose"` // MX, address, include, SPF, DKIM, DMARC, PTR, MTA-STS, autoconfig, autodiscover, SRV, DAV or EHLO
	Name    string `json:"name"`
	Type    string `json:"type"`
	Data    string `json:"data"`              // in zone file syntax
	OK      *bool  `json:"ok,omitempty"`      // whether the published record is adequate; nil without Check
	ToDo    string `json:"todo,omitempty"`    // how to fix it
	Unknown bool   `json:"unknown,omitempty"` // it could not be checked; OK is false and ToDo has the reason

	NoAddress bool `json:"no_address,omitempty"` // with Unknown: DNS responded, but a node's public address is unknown

	Found []string `json:"found,omitempty"` // with Check: the values that DNS has for this name and type
}

// ZoneLine returns the record as a line of a zone file.
func (r DNSRecord) ZoneLine() string { return r.Name + ". IN " + r.Type + " " + r.Data }
