package accountstate

import "github.com/covey-mail/covey/node/admin"

// An effect is a set of things that a request is meant to achieve for an account.
type effect uint

const (
	setsPolicy    effect = 1 << iota // restricts or configures the account on this cluster
	grantsAccess                     // lets someone log in as the account
	opensMailbox                     // lets a delegate open its mailbox
	handlesMail                      // forwards or answers its new mail
	stopsSending                     // disables or holds it
	startsSending                    // makes it the sender for a device or the host
	needsReports                     // makes it an archive, or may close one
	removesLater                     // removes it after a copy
	endsAccess                       // ends a role, link or share, as a removal also does

	onlyNames effect = 0 // needs only that the account exists
)

// A subject is an account that a request names, by its address or as id:N.
type subject struct {
	name   string
	effect effect
}

// subjectsOf returns the accounts that must exist for a request to succeed, and what it does to them.
func subjectsOf(operation string, request any) []subject {
	switch r := request.(type) {
	case admin.Name:
		return namedSubject(operation, r.Name)
	case admin.UserRequest:
		if operation == admin.UserSet {
			return []subject{{r.Address, effectOfUpdate(r)}}
		}
	case admin.LeaveRequest:
		return []subject{{r.Address, effectOfLeave(r)}, {r.CopyTo, onlyNames}}
	case admin.InviteRequest:
		return []subject{{r.Address, grantsAccess}}
	case admin.InviteAllRequest:
		var list []subject
		for _, address := range r.Addresses {
			list = append(list, subject{address, grantsAccess})
		}
		return list
	case admin.RoleRequest:
		return []subject{{r.Address, grantsAccess}}
	case admin.LinkRequest:
		if operation == admin.UserUnlink {
			return []subject{{r.Address, endsAccess}}
		}
		return []subject{{r.Address, grantsAccess}}
	case admin.Share:
		return []subject{{r.Address, opensMailbox}, {r.Delegate, grantsAccess}}
	case admin.UnshareRequest:
		return []subject{{r.Address, setsPolicy | endsAccess}, {r.Delegate, endsAccess}}
	case admin.CalendarShare:
		if operation == admin.CalendarRevoke {
			return []subject{{r.Address, setsPolicy | endsAccess}, {r.Delegate, endsAccess}}
		}
		return []subject{{r.Address, setsPolicy}, {r.Delegate, grantsAccess}}
	case admin.SecureRequest:
		return []subject{{r.Address, stopsSending}}
	case admin.HoldAccountRequest:
		return []subject{{r.Address, stopsSending}}
	case admin.SendLimitsRequest:
		return []subject{{r.Name, setsPolicy}}
	case admin.JunkListRequest:
		return []subject{{r.Name, setsPolicy}}
	case admin.JunkException:
		return []subject{{r.Name, setsPolicy}}
	case admin.JunkFilingRequest:
		return []subject{{r.Name, setsPolicy.when(r.Filing != "")}}
	case admin.RouteRequest:
		return []subject{{r.To, needsReports}, {r.Account, startsSending}}
	case admin.RenameRequest:
		return []subject{{r.Address, onlyNames}}
	case admin.MoveRequest:
		return []subject{{r.Address, onlyNames}}
	case admin.UnblockRequest:
		return []subject{{r.Address, onlyNames}}
	case admin.BackupRestoreRequest:
		return []subject{{r.Address, onlyNames}}
	case admin.SessionsRequest:
		return []subject{{r.Address, onlyNames}}
	case admin.MailSearchRequest:
		return []subject{{r.Account, onlyNames}}
	case admin.MailRemoveRequest:
		return []subject{{r.Account, onlyNames}}
	case admin.SpamLearnRequest:
		return []subject{{r.Name, onlyNames}}
	case admin.SpamResetRequest:
		return []subject{{r.Name, onlyNames}}
	}
	return nil
}

func namedSubject(operation, name string) []subject {
	switch operation {
	case admin.UserLogout:
		return []subject{{name, setsPolicy}}
	case admin.RoleRemove:
		return []subject{{name, endsAccess}}
	case admin.HostMailEnable:
		return []subject{{name, startsSending}}
	case admin.UserShow, admin.UserReview, admin.UserLeaving, admin.UserShares, admin.CalendarShares, admin.UserUninvite,
		admin.SendingShow, admin.SendingRelease, admin.SendingRemove, admin.SpamTrain, admin.JunkList, admin.JunkExceptions:
		return []subject{{name, onlyNames}}
	}
	return nil
}

func effectOfUpdate(r admin.UserRequest) effect {
	enables := r.Disabled != nil && !*r.Disabled
	revokes := r.NoFilters || r.NoAppPasswords || r.NoSecondFactor
	return grantsAccess.when(r.Password != nil || r.Hash != nil || enables) |
		stopsSending.when(r.Disabled != nil && *r.Disabled) |
		handlesMail.when(r.Forward != nil) |
		setsPolicy.when(r.Quota != nil || r.Room != nil || len(r.Options) > 0 || revokes) |
		needsReports.when(r.Migrating != nil || r.OnOldServer != nil)
}

func effectOfLeave(r admin.LeaveRequest) effect {
	return stopsSending.when(r.Disable) | handlesMail.when(r.Forward != nil || r.Reply != nil) | removesLater.when(r.Remove)
}

func (e effect) when(condition bool) effect {
	if !condition {
		return onlyNames
	}
	return e
}

func (e effect) hasAny(of effect) bool { return e&of != 0 }
