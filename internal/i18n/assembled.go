package i18n

// These messages have no format that TestCatalogs could extract. Nothing refers to them, because Error and
// Reason find them in the catalog.
var _ = []Text{
	// Package rules names the field.
	Text("error::The text to match is too long: the limit is {0} bytes (an accented or non-Latin character takes 2 to 4 bytes)."),
	Text("error::The reply is too long: the limit is {0} bytes (an accented or non-Latin character takes 2 to 4 bytes)."),
	Text("error::The subject is too long: the limit is {0} bytes (an accented or non-Latin character takes 2 to 4 bytes)."),

	// Package storage names the kind of record.
	Text("error::Too many records, at most {0}."),
	Text("error::Too many browser sessions, at most {0}."),
	Text("error::Too many settings, at most {0}."),
	Text("error::Too many senders whose images are shown, at most {0}."),
	Text("error::Too many autosaved drafts, at most {0}."),
	Text("error::Too many contacts, at most {0}."),
	Text("error::Too many blocked and allowed senders, at most {0}."),
	Text("error::Too many senders marked as spam, at most {0}."),
	Text("error::Too many spam settings, at most {0}."),
	Text("error::Too many snoozed messages, at most {0}."),

	// Package feature names the feature. Pages have their own text for the other features.
	Text("error::Cannot use forwarding while some nodes run an older version of Covey or the upgrade is not finalized; finish the upgrade first (see `covey status` and `covey cluster finalize`)."),
	Text("error::Cannot use shared mailboxes while some nodes run an older version of Covey or the upgrade is not finalized; finish the upgrade first (see `covey status` and `covey cluster finalize`)."),
	Text("error::Cannot use spam filter exceptions while some nodes run an older version of Covey or the upgrade is not finalized; finish the upgrade first (see `covey status` and `covey cluster finalize`)."),
	Text("error::Cannot use filters that forward, delete, or test headers, size or attachments while some nodes run an older version of Covey or the upgrade is not finalized; finish the upgrade first (see `covey status` and `covey cluster finalize`)."),
	Text("error::Cannot use filters that test the body or negate a condition while some nodes run an older version of Covey or the upgrade is not finalized; finish the upgrade first (see `covey status` and `covey cluster finalize`)."),

	// Package directory passes on the text of another error.
	Text("error::Cannot forward to {0}: {1} is not a fully qualified domain name."),

	// The reasons for a hold on outbound mail.
	Text("error::More than {0} external recipients in an hour."),
	Text("error::More than {0} external recipients in a day."),
	Text("error::{0} of {1} external recipients bounced in a day."),
	Text("error::Held by an administrator."),
	Text("error::The account may have been stolen."),

	// The reason for the failure of a correct Sieve script.
	Text("error::The server was too busy or could not read the message."),
}
