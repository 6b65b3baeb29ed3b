package node

import (
	"reflect"
	"slices"
	"strings"
)

// publicFields lists, by type, the text fields of admin requests that hold no secret. Every other
// text field counts as a secret, and needs cases in TestAdminOperationsLeakNoSecrets.
var publicFields = map[string]string{
	"Account":               "Address",
	"AccountsRequest":       "Address",
	"Alias":                 "Address Targets Problem Missing Origin Removed Matching Except Senders MissingSenders Warnings",
	"AuditRequest":          "Who Operation Target",
	"BackupOutcome":         "Run Destination Node Error Repository Versioning",
	"BackupRequest":         "Keep State",
	"BackupRestoreRequest":  "Address Run Folder",
	"BackupSplit":           "Cluster",
	"BackupTarget":          "Destination Endpoint Region Repository",
	"BackupVerification":    "Destination Repository Node Example",
	"BulkAccount":           "Address",
	"BulkRequest":           "Action",
	"CalendarShare":         "Address Delegate Calendar Title",
	"ColleaguesRequest":     "Domain",
	"CompactRequest":        "Node",
	"DNSRequest":            "Domain",
	"DeletedRequest":        "Name Folder",
	"DiagnoseRequest":       "Domains",
	"DomainQuery":           "Only Contains After",
	"DomainRemoval":         "Domain",
	"DomainRequest":         "Domain Options",
	"DumpedAccount":         "Info",
	"DumpedAddress":         "Local Domain",
	"DumpedAuthenticator":   "Name",
	"ExportRequest":         "Address Run",
	"Forwarding":            "To SetBy Missing",
	"HistoryRequest":        "Period",
	"HoldAccountRequest":    "Address Reason",
	"HoldRequest":           "Reason",
	"ImportRequest":         "Names",
	"InviteAllRequest":      "Addresses",
	"InviteRequest":         "Address To FullName",
	"JunkException":         "Name Domain ListID",
	"JunkFilingRequest":     "Name Filing",
	"JunkListRequest":       "Name List Senders",
	"KeyRequest":            "Domain Selector",
	"LanguageRequest":       "Domain Language",
	"LeaveRequest":          "Address Forward Reply CopyTo",
	"LimitRequest":          "Receiver",
	"LinkRequest":           "Address Subject",
	"LockoutsRequest":       "Domains",
	"MailQuery":             "Query Account Domain",
	"MailRemoveRequest":     "Refs ID",
	"MailSearchRequest":     "After",
	"MailUndoRequest":       "ID After",
	"MembersRequest":        "Address Search After",
	"MoveRequest":           "Address",
	"Name":                  "Name",
	"NearlyFullRequest":     "Domains",
	"NodeRequest":           "Node By",
	"OIDCRequest":           "Issuer ClientID Name CA",
	"OutgoingRequest":       "Deliveries To From Change Domains Account",
	"Page":                  "Prefix After",
	"RecoverRequest":        "Survivors",
	"RemovedPage":           "Prefix",
	"RenameRequest":         "Address To",
	"Replies":               "Own Known",
	"RequireRequest":        "Domain",
	"RestoreAccountRequest": "Address",
	"ReviveRequest":         "Address",
	"RoleRequest":           "Address Role Domains",
	"RouteKey":              "Kind Match",
	"RouteOptions":          "Via TLS CA User Clients Account To Domain",
	"RouteQuery":            "From To Client",
	"Rule":                  "Name Direction Action Text",
	"RuleConditions":        "Clients HELO TLS Accounts Senders Recipients Headers Attachments Spam",
	"RuleQuery":             "From To Account Client HELO Spam",
	"RuleRequest":           "Before",
	"SearchRequest":         "Text After Domains",
	"SecureRequest":         "Address",
	"SendLimitsRequest":     "Name",
	"SendersRequest":        "Address Senders",
	"SessionsRequest":       "Address",
	"Settings":              "LeaderZone LoginDomain Postmaster AuthservID ClientHostname MTASTS MXHostnames SPFInclude WebmailURL BrandName Logo HelpURL TimeZone SieveExtensions",
	"Share":                 "Address Delegate",
	"SpamLearnRequest":      "Name",
	"SpamResetRequest":      "Name",
	"SwitchRequest":         "Main",
	"TokenRequest":          "Name Role Domains",
	"TraceRequest":          "Name Domains Event",
	"UnblockRequest":        "Address",
	"UndeleteRequest":       "Into",
	"UnshareRequest":        "Address Delegate",
	"UserRequest":           "Address Info Options",
}

// A requestField is a field of a struct in a request.
type requestField struct{ owner, name string }

func (f requestField) secret() bool {
	return !slices.Contains(strings.Fields(publicFields[f.owner]), f.name)
}

// requestType returns the type of an operation's request. It is read from the server's own table, so
// that no operation can be left out.
func requestType(n *Node, operation string) reflect.Type {
	table := reflect.ValueOf(n.control).Elem().FieldByName("operations")
	return table.MapIndex(reflect.ValueOf(operation)).FieldByName("call").Elem().Type().In(1)
}

func holdsText(v reflect.Value) bool {
	return v.Kind() == reflect.String || v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8
}

// fillTexts sets every text in v, at any depth. It reports whether any is not empty, and otherwise
// leaves v zero.
func fillTexts(v reflect.Value, f requestField, text func(requestField) string) (filled bool) {
	switch t := v.Type(); {
	case holdsText(v), t.Kind() == reflect.Interface:
		value := text(f)
		v.Set(reflect.ValueOf(value).Convert(t))
		filled = value != ""
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		filled = fillTexts(v.Elem(), f, text)
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 1, 1))
		filled = fillTexts(v.Index(0), f, text)
	case t.Kind() == reflect.Map:
		element := reflect.New(t.Elem()).Elem()
		filled = fillTexts(element, f, text)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(reflect.Zero(t.Key()), element)
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			if t.Field(i).IsExported() && fillTexts(v.Field(i), requestField{t.Name(), t.Field(i).Name}, text) {
				filled = true
			}
		}
	}
	if !filled {
		v.SetZero()
	}
	return filled
}

// eachText calls fn for every text in v that is not empty.
func eachText(v reflect.Value, f requestField, fn func(requestField, string)) {
	switch {
	case v.IsZero():
	case holdsText(v):
		fn(f, v.Convert(reflect.TypeFor[string]()).String())
	case v.Kind() == reflect.Pointer:
		eachText(v.Elem(), f, fn)
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Map:
		for _, element := range v.Seq2() {
			eachText(element, f, fn)
		}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if field := v.Type().Field(i); field.IsExported() {
				eachText(v.Field(i), requestField{v.Type().Name(), field.Name}, fn)
			}
		}
	}
}
