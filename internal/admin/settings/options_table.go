package settings

import (
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
)

const deletesTrash = "Old messages in Trash are deleted if this, or the value that it inherits, is a period."

// DomainOptions returns the options of a domain.
func DomainOptions() Table {
	return Table{Source: admin.FromDomain, Rows: []Setting{{
		Name: option.TrashExpiry, Label: "Delete old mail from Trash", Type: trashExpiry(), Default: "default", Feature: feature.TrashExpiry,
		Help:     "Delete messages this long after they enter Trash or this is changed, whichever is later: from 1h to 3650d, off, or default for the cluster's setting.",
		Warning:  deletesTrash,
		Inherits: true,
	}, {
		Name: option.Pending, Label: "Pending", Type: onOff(), Default: "off", Feature: feature.PendingDomains,
		Help:         "Treat the domain as hosted elsewhere: mail from other domains follows its MX, and its accounts cannot send. They can log in and receive mail on port 25.",
		Warning:      "Once the domain is no longer pending, it gets the mail of all other domains here, whatever its MX says, so activate it only when the DNS check says that it is ready. While it is pending, its accounts cannot send.",
		OperatorOnly: true,
	}, {
		Name: option.Suspended, Label: "Suspended", Type: onOff(), Default: "off", Feature: feature.Suspension,
		Help:         "Deny the domain's logins, sending and admins. Mail still arrives, and queued mail waits.",
		Warning:      "Suspending the domain ends the sessions of all its accounts.",
		OperatorOnly: true,
	}, {
		Name: option.MaxAccounts, Label: "Maximum accounts", Type: countLimit(), Default: unlimited, Feature: feature.Plans,
		Help:         "The number of accounts that the domain can have, or unlimited.",
		OperatorOnly: true,
	}, {
		Name: option.MaxAliases, Label: "Maximum aliases", Type: countLimit(), Default: unlimited, Feature: feature.Plans,
		Help:         "The number of aliases and lists that the domain can have, or unlimited. 0 allows no aliases.",
		OperatorOnly: true,
	}, {
		Name: option.TotalQuota, Label: "Total quota", Type: planSize(), Default: "none", Feature: feature.Plans,
		Help:         "The limit on the sum of the quotas of the domain's accounts, such as 50GiB, or none. With a limit, each new account needs a quota.",
		OperatorOnly: true,
	}, {
		Name: option.DefaultQuota, Label: "Default quota", Type: planSize(), Default: "none", Feature: feature.Plans,
		Help:         "The quota of the domain's new accounts, such as 5GiB, or none to use the cluster's default.",
		OperatorOnly: true,
	}, {
		Name: option.HourlyRecipients, Label: "Recipients per hour", Type: rateLimit(), Default: unlimited, Feature: feature.Plans,
		Help:         "The number of recipients in other domains that the whole domain can send or forward to in an hour on each node, or unlimited. More are deferred.",
		OperatorOnly: true,
	}}}
}

// AccountOptions returns the options of an account that are stored by name. Account has the others.
func AccountOptions() Table {
	return Table{Source: admin.FromAccount, Rows: []Setting{{
		Name: option.AnySender, Label: "Send with any From address", Type: onOff(), Default: "off", Feature: feature.Options,
		Help:         "Let the account send with any From address, as a list manager or a ticket system does.",
		Warning:      "While this is on, anyone who can log in to the account can send in the name of any person.",
		OperatorOnly: true,
		Protects:     true,
	}, {
		Name: option.Deny, Label: "Denied services", Type: words("imap", "pop3", "smtp", "webmail", "sending"), Default: "none", Feature: feature.Options,
		Help:           "Services that the account cannot use, separated by commas: imap, pop3, smtp, webmail and sending, or none. Replaces the previous list.",
		Warning:        "Any addition to the denied services ends all sessions of the account.",
		NextOwnerKeeps: true,
	}, {
		Name: option.SendOnly, Label: "Send only", Type: onOff(), Default: "off", Feature: feature.Options,
		Help:           "Reject mail for the account, except for bounces.",
		NextOwnerKeeps: true,
	}, {
		Name: option.TrashExpiry, Label: "Delete old mail from Trash", Type: trashExpiry(), Default: "default", Feature: feature.TrashExpiry,
		Help:     "Delete messages this long after they enter Trash or this is changed, whichever is later: from 1h to 3650d, off, or default for the domain's setting.",
		Warning:  deletesTrash,
		Inherits: true,
	}}}
}
