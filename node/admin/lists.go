package admin

// Operations on the members and the named senders of an alias.
const (
	AliasMembers       = "alias.members"        // MembersRequest → Members
	AliasSendersAdd    = "alias.senders.add"    // SendersRequest → Done
	AliasSendersRemove = "alias.senders.remove" // SendersRequest → Done
)

// A MembersRequest selects a page of the members of an alias.
type MembersRequest struct {
	Address string `json:"address"`
	Search  string `json:"search,omitempty"` // words of a name or an address
	After   string `json:"after,omitempty"`  // Next of the previous page
	Limit   int    `json:"limit,omitempty"`  // the default and maximum is 1,000
}

// Members is a page of the members of an alias, sorted by address. For a list of everyone in a domain
// with too many accounts, Alias.Problem is set and the members are incomplete.
type Members struct {
	Members []Member `json:"members"`
	Total   int      `json:"total"`          // all members, without the missing ones
	Matches int      `json:"matches"`        // entries on all pages
	Next    string   `json:"next,omitempty"` // empty on the last page
}

// A Member is a target of an alias, or an account that is on a list of everyone in its domain.
type Member struct {
	Address   string     `json:"address"`
	Name      string     `json:"name,omitempty"`
	Kind      MemberKind `json:"kind"`
	Automatic bool       `json:"automatic,omitempty"` // it is one of everyone in the domain, so removing it makes it an exception
}

// A MemberKind says what a Member is.
type MemberKind string

// The kinds of members.
const (
	MemberAccount  MemberKind = "account"
	MemberAlias    MemberKind = "alias"
	MemberExternal MemberKind = "external"
	MemberMissing  MemberKind = "missing" // its account or alias is gone
)

// A SendersRequest names accounts that may post to an alias.
type SendersRequest struct {
	Address string   `json:"address"`
	Senders []string `json:"senders"`
}
