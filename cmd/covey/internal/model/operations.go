package model

import "slices"

// An operation is something that people do.
type operation struct {
	name   string
	weight int // relative frequency; 0 if the generator does not draw it
	themes theme
	pace   pace
	params []param
	// run performs the operation on the cluster and on the model. If the operation does not apply to
	// the model's state, run changes nothing and returns false.
	run func(w *world, args []string) bool
}

// A theme is a set of related operations. Each seed favors one, because a fault usually needs several
// operations on the same subject.
type theme uint8

const (
	references theme = 1 << iota // who is reached by aliases and forwarding
	queues                       // mail that waits while accounts change
	recovery                     // mail that is deleted and comes back
	access                       // logins, shares and roles
	outages                      // nodes that are down
	devices                      // events and contacts
	meetings                     // invitations while accounts change
)

// A pace says when an operation can run.
type pace uint8

const (
	quick       pace = iota // changes only the directory, so it fits in before a scheduled message is due
	slow                    // waits until scheduled messages have been sent
	needsShards             // like slow, and is skipped while a shard is down
	hosted                  // a step of a provider; see hostedOperations
)

// operations returns the table of all operations.
func operations() []operation {
	const accounts = references | queues | access | outages | meetings
	type params = []param
	return []operation{
		{"cluster", 0, 0, slow, params{nil, nil}, (*world).chooseCluster},
		{"stop", 6, outages, needsShards, params{aPerson}, (*world).stopNode},
		{"start", 2, outages, slow, nil, (*world).startNode},
		{"restart", 1, 0, needsShards, params{aPerson}, (*world).restartNode},
		{"move", 3, recovery, needsShards, params{aPerson}, (*world).moveAccount},

		{"add", 5, accounts, quick, params{aNewPerson, aFreeAddress}, (*world).addAccount},
		{"rename", 3, references | queues | meetings, quick, params{aPerson, aNewAddress}, (*world).renameAccount},
		{"disable", 2, access, quick, params{aPerson}, (*world).disableAccount},
		{"enable", 2, access, needsShards, params{aPerson}, (*world).enableAccount},
		{"remove", 4, accounts | recovery, quick, params{aPerson, oneOf("keep-aliases", "keep-aliases", "with-aliases")}, (*world).removeAccount},
		{"bulk", 1, references | access, quick, params{oneOf("disable", "remove"), aPerson, anybody}, (*world).changeAccounts},
		{"farewell", 1, access, needsShards, params{aPerson}, (*world).setFarewell},
		{"hand-over", 2, recovery, needsShards, params{aPerson, aPerson, oneOf("keep", "remove")}, (*world).handOver},
		{"purge", 1, 0, quick, params{aPerson}, (*world).purgeAccount},
		{"revive", 2, references | queues, quick, params{aRemovedPerson, aFreeAddress}, (*world).reviveAccount},

		{"alias", 5, references | outages, quick, params{anAliasAddress, someTargets}, (*world).setAlias},
		{"join", 2, references, quick, params{anAlias, aTarget}, (*world).addMember},
		{"leave", 1, references, quick, params{anAlias, aPerson}, (*world).removeMember},
		{"resave", 1, references, quick, params{anAlias}, (*world).resaveAlias},
		{"unalias", 2, references, quick, params{anAlias}, (*world).removeAlias},
		{"sender", 1, references, quick, params{aPerson, oneOf("a.test", "b.test")}, (*world).toggleSender},
		{"announce", 2, references, slow, params{aPerson, aNewMessage, oneOf("a.test", "b.test")}, (*world).announce},
		{"domain-alias", 1, references, quick, params{oneOf("a.test", "b.test", "none")}, (*world).setDomainAlias},
		{"forward", 3, references, quick, params{aPerson, someTargets, oneOf("copy", "no-copy")}, (*world).setForwarding},
		{"unforward", 1, 0, quick, params{aPerson}, (*world).clearForwarding},
		{"redirect", 2, references, slow, params{aPerson, aRecipient, oneOf("copy", "no-copy")}, (*world).setRedirect},
		{"vacation", 1, access, slow, params{aPerson}, (*world).setVacation},

		{"share", 2, access, quick, params{aPerson, aPerson}, (*world).share},
		{"unshare", 1, 0, quick, params{anOwner, aDelegate}, (*world).unshare},
		{"role", 1, access, quick, params{aPerson, oneOf("operator", "domain-admin", "read-only", "none")}, (*world).setRole},
		{"invite", 1, access, quick, params{aPerson}, (*world).invite},
		{"accept", 1, access, needsShards, params{anybody}, (*world).acceptInvitation},
		{"login", 1, access, slow, params{aPerson, oneOf("imap", "submission")}, (*world).openSession},
		{"open-shared", 1, access, slow, params{anOwner, aDelegate}, (*world).openShared},

		{"receive", 7, accounts, slow, params{aNewMessage, someLocalRecipients, oneOf("plain", "plain", "plain", "no-id", "spam")}, (*world).receive},
		{"receive-many", 2, recovery, needsShards, params{aNewMessage, aPerson, oneOf("plain", "no-id")}, (*world).receiveMany},
		{"send", 4, queues, slow, params{aPerson, aNewMessage, aRecipient}, (*world).send},
		{"send-as", 1, access, slow, params{anOwner, aDelegate, aNewMessage, aRecipient}, (*world).sendAs},
		{"schedule", 1, queues | access, needsShards, params{aPerson, aNewMessage, aRecipient}, (*world).schedule},
		{"due", 0, 0, needsShards, nil, (*world).awaitScheduled},
		{"remote", 1, queues, needsShards, params{oneOf("accepts", "rejects", "rejects")}, (*world).endDeferral},
		{"append", 1, recovery, needsShards, params{aPerson, aNewMessage, oneOf("plain", "no-id"), oneOf("once", "twice")}, (*world).appendMessage},
		{"file", 1, recovery, needsShards, params{aPerson, anOwnMessage}, (*world).fileMessage},
		{"snooze", 2, recovery, needsShards, params{aPerson, anOwnMessage}, (*world).snooze},
		{"wake", 2, recovery, needsShards, params{aPerson}, (*world).wake},
		{"delete", 3, recovery, needsShards, params{aPerson, anOwnMessage, oneOf("directly", "through-trash")}, (*world).deleteMessage},

		{"put", 6, devices, needsShards, params{aPerson, aCollection, anObject}, putObject},
		{"put-stale", 2, devices, needsShards, params{aPerson, aCollection, anOwnObject}, putStale},
		{"delete-object", 5, devices, needsShards, params{aPerson, aCollection, anOwnObject}, deleteObject},
		{"move-event", 3, devices, needsShards, params{aPerson, oneOf(homeCalendar, workCalendar), anOwnObject}, moveEvent},
		{"delete-calendar", 1, devices, needsShards, params{aPerson}, deleteCalendar},
		{"sync", 2, devices, slow, params{aPerson}, syncDevice},

		{"meet", 2, meetings, needsShards, params{aPerson, aNewMessage, someGuests}, meet},
		{"answer", 5, meetings, needsShards, params{aMeeting, aPerson, oneOf("accepted", "tentative", "declined")}, answerMeeting},
		{"reschedule", 4, meetings, needsShards, params{aMeeting, aNewMessage}, reschedule},
		{"cancel", 1, meetings, needsShards, params{aMeeting}, cancelMeeting},
		{"meddle", 3, meetings, needsShards, params{aMeeting, aPerson, aNewMessage}, meddle},
		{"import-meeting", 1, 0, needsShards, params{aPerson, aNewMessage, someGuests}, importMeeting},

		{"fill", 2, queues, needsShards, params{aPerson, aNewMessage}, fill},
		{"unfill", 0, 0, needsShards, nil, unfill},
		{"hold", 2, queues | access, needsShards, params{aPerson}, holdAccount},
		{"release", 0, 0, needsShards, nil, releaseHold},
		{"discard", 0, 0, needsShards, nil, discardHeld},

		{"undelete", 3, recovery | references, needsShards, params{aPersonWithDeleted}, (*world).undelete},
		{"undelete-to-inbox", 1, recovery, needsShards, params{aPersonWithDeleted}, (*world).undeleteToInbox},
		{"undelete-into", 2, recovery, needsShards, params{aPersonWithDeleted, aPerson}, (*world).undeleteInto},
		{"purge-deleted", 1, 0, needsShards, params{aPerson}, (*world).purgeDeleted},
		{"compact", 1, recovery, needsShards, params{oneOf("plain", "erase")}, (*world).compact},
		{"backup", 2, recovery, needsShards, params{aNewBackup}, (*world).backUp},
		{"restore", 2, recovery, needsShards, params{aBackup, aPersonWithDeleted, aFreeAddress}, (*world).restoreAccount},
		{"restore-into", 1, recovery, needsShards, params{aBackup, anybody, aPerson}, (*world).restoreInto},
		{"restore-cluster", 1, 0, needsShards, nil, (*world).restoreCluster},
		{"import", 1, recovery, needsShards, params{aPerson, anImport, oneOf("plain", "no-id"), oneOf("once", "twice")}, (*world).importMail},

		{"check", 1, 0, needsShards, nil, (*world).checkAll},
	}
}

func findOperation(name string) (operation, bool) {
	all := append(operations(), hostedOperations()...)
	i := slices.IndexFunc(all, func(op operation) bool { return op.name == name })
	if i < 0 {
		return operation{}, false
	}
	return all[i], true
}
