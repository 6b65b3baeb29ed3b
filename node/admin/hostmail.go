package admin

// The operations on host mail, which is the mail that programs pass to covey sendmail.
const (
	HostMailEnable  = "hostmail.enable"  // Name → HostMail
	HostMailDisable = "hostmail.disable" // Empty → Done
)

// HostMail is the result of enabling host mail.
type HostMail struct {
	Address string   `json:"address"` // the account that sends it
	Drop    string   `json:"drop"`    // this node's drop directory, or empty if it has none
	Notes   []string `json:"notes,omitempty"`
}
