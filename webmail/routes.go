package webmail

// routes maps the method and path of a logged-in user's request to its handler.
var routes = map[string]func(*request) error{
	"GET /":         on(listHandler.showList),
	"GET /search":   on(searchHandler.showSearch),
	"GET /message":  on(readHandler.showMessage),
	"GET /frame":    on(readHandler.serveFrame),
	"GET /file":     on(readHandler.serveAttachment),
	"GET /files":    on(readHandler.serveArchive),
	"GET /source":   on(readHandler.serveSource),
	"GET /text":     on(readHandler.serveEntireText),
	"POST /act":     on(listHandler.applyAction),
	"POST /show":    on(listHandler.setViewOption),
	"POST /trust":   on(readHandler.trustSender),
	"GET /folders":  on(folderHandler.showFolders),
	"POST /folders": on(folderHandler.changeFolder),
	"GET /news":     on(listHandler.refreshSidebar),
	"GET /arrivals": on(listHandler.listArrivals),
	"GET /alive":    on(draftHandler.alive),
	"GET /write":    on(composeHandler.showCompose),
	"POST /save":    on(draftHandler.save),
	"POST /send":    on(sendHandler.send),
	"POST /discard": on(draftHandler.discard),
	"GET /picture":  on(composeHandler.serveImage),
	"POST /logout":  on(securityHandler.logOut),

	"POST /unsubscribe": on(sendHandler.unsubscribe),

	"POST /undo":     on(scheduleHandler.undo),
	"POST /later":    on(scheduleHandler.saveForSchedule),
	"GET /later":     on(scheduleHandler.showSchedule),
	"POST /schedule": on(scheduleHandler.schedule),
	"GET /scheduled": on(scheduleHandler.showScheduled),

	"GET /deleted":  on(deletedHandler.showDeleted),
	"POST /deleted": on(deletedHandler.recoverDeleted),

	"POST /invitation": on(rsvpHandler.rsvp),

	"GET /settings":       on(settingsHandler.showProfile),
	"POST /settings":      serialized(on(settingsHandler.saveProfile)),
	"GET /settings/mail":  on(settingsHandler.showMailSettings),
	"POST /settings/mail": serialized(on(settingsHandler.saveMailSettings)),

	"GET /settings/notifications": on(settingsHandler.showNotifications),

	"GET /settings/push":       on(pushHandler.showState),
	"POST /settings/push":      serialized(on(pushHandler.subscribe)),
	"POST /settings/push/off":  on(pushHandler.unsubscribe),
	"POST /settings/push/test": on(pushHandler.sendTest),

	"GET /settings/signature":  on(settingsHandler.delegateSignature),
	"POST /settings/signature": serialized(on(settingsHandler.delegateSignature)),

	"GET /settings/password":         on(securityHandler.showPasswords),
	"POST /settings/password":        on(securityHandler.changePasswords),
	"GET /settings/password/factor":  on(securityHandler.showTwoFactor),
	"POST /settings/password/factor": on(securityHandler.enableTwoFactor),
	"GET /settings/logins":           on(securityHandler.showLogins),
	"POST /settings/logins":          on(securityHandler.endSessions),

	"GET /settings/sharing":  on(securityHandler.showSharing),
	"POST /settings/sharing": serialized(on(securityHandler.changeSharing)),
	"GET /open":              openMailbox,

	"GET /settings/spam":  on(spamHandler.showSpam),
	"POST /settings/spam": on(spamHandler.changeSpam),

	"GET /settings/clients":         on(settingsHandler.showClients),
	"GET /settings/clients/profile": on(settingsHandler.downloadProfile),

	"GET /settings/calendars":          on(collectionsHandler.showCollections),
	"POST /settings/calendars":         on(collectionsHandler.changeCollection),
	"POST /settings/calendars/import":  on(collectionsHandler.importFile),
	"GET /settings/calendars/download": on(collectionsHandler.download),
	"GET /settings/calendars/deleted":  on(collectionsHandler.showDeleted),
	"POST /settings/calendars/deleted": on(collectionsHandler.recoverDeleted),
	"GET /settings/calendars/sharing":  on(calendarSharesHandler.show),
	"POST /settings/calendars/sharing": on(calendarSharesHandler.change),
	"GET /settings/calendars/office":   on(officeCalendarsHandler.show),
	"POST /settings/calendars/office":  on(officeCalendarsHandler.change),

	"GET /settings/export": on(exportHandler.showExport),
	"GET " + exportPath:    on(exportHandler.download),

	"POST /keep":   on(draftHandler.autosave),
	"POST /settle": on(draftHandler.flushRequested),
	"POST /attach": on(draftHandler.attach),
	"GET /people":  on(contactsHandler.suggest),

	"GET /calendar":        on(calendarHandler.showCalendar),
	"GET /calendar/search": on(calendarHandler.search),
	"POST /calendar/show":  on(calendarHandler.setVisible),

	"GET /calendar/reminders": on(reminderHandler.list),

	"GET /contacts":         on(contactsHandler.showContacts),
	"POST /contacts":        on(contactsHandler.changeContact),
	"GET /contacts/photo":   on(contactsHandler.servePhoto),
	"GET /contacts/export":  on(contactsHandler.exportContacts),
	"POST /contacts/import": on(contactsHandler.importContacts),

	"GET /calendar/event":   on(eventHandler.showEvent),
	"GET /calendar/edit":    on(eventHandler.showForm),
	"POST /calendar/edit":   on(eventHandler.refreshForm),
	"POST /calendar/save":   on(eventHandler.save),
	"POST /calendar/move":   on(eventHandler.move),
	"POST /calendar/delete": on(eventHandler.delete),
	"POST /calendar/undo":   on(eventHandler.undo),
	"POST /calendar/answer": on(eventHandler.answer),

	"GET /settings/filters":       on(filtersHandler.showFilters),
	"POST /settings/filters":      on(filtersHandler.changeFilters),
	"GET /settings/forwarding":    on(securityHandler.showForwarding),
	"POST /settings/forwarding":   serialized(on(securityHandler.saveForwarding)),
	"GET /settings/vacation":      on(settingsHandler.showVacation),
	"POST /settings/vacation/off": on(settingsHandler.endVacation),
	"POST /settings/vacation":     serialized(on(settingsHandler.saveVacation)),
}

// The function on adapts a method of a handler type for the route table.
func on[H ~struct{ *request }](method func(H) error) func(*request) error {
	return func(v *request) error { return method(H{v}) }
}
