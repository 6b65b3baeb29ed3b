package dav

// A privilege is a right of RFC 3744, with those that it includes.
type privilege struct {
	name, description string
	parts             []privilege
}

var (
	readPrivilege = privilege{"D:read", "Read", []privilege{
		{"D:read-acl", "Read the access list", nil},
		{"D:read-current-user-privilege-set", "Read your privileges", nil},
		{"C:read-free-busy", "Read free and busy times", nil},
	}}
	writePrivilege = privilege{"D:write", "Write", []privilege{
		propertiesPrivilege,
		{"D:write-content", "Change content", nil},
		{"D:bind", "Add members", nil},
		unbindPrivilege,
	}}
	propertiesPrivilege = privilege{"D:write-properties", "Change properties", nil}
	unbindPrivilege     = privilege{"D:unbind", "Remove members", nil}
	deliverPrivilege    = privilege{"C:schedule-deliver", "Deliver scheduling messages", []privilege{
		{"C:schedule-deliver-invite", "Deliver invitations", nil},
		{"C:schedule-deliver-reply", "Deliver replies", nil},
		{"C:schedule-query-freebusy", "Query busy times", nil},
	}}
	sendPrivilege = privilege{"C:schedule-send", "Send scheduling messages", []privilege{
		{"C:schedule-send-invite", "Send invitations", nil},
		{"C:schedule-send-reply", "Send replies", nil},
		{"C:schedule-send-freebusy", "Request busy times", nil},
	}}
	allPrivileges = privilege{"D:all", "Read and write", []privilege{readPrivilege, writePrivilege}}
)

func (p privilege) element() string { return tag("D:privilege", tag(p.name, "")) }

func (p privilege) flatten() string {
	content := p.element()
	for _, part := range p.parts {
		content += part.flatten()
	}
	return content
}

func (p privilege) describe() string {
	content := p.element() + `<D:description xml:lang="en">` + p.description + "</D:description>"
	for _, part := range p.parts {
		content += part.describe()
	}
	return tag("D:supported-privilege", content)
}

// granted returns what the user can do with a resource.
func granted(r *resource) []privilege {
	switch {
	case !r.is(atHome | atCollection | atObject), r.plays(colleagues):
		return []privilege{readPrivilege}
	case r.plays(inbox):
		return []privilege{readPrivilege, propertiesPrivilege, unbindPrivilege, deliverPrivilege}
	case r.plays(outbox):
		return []privilege{readPrivilege, sendPrivilege}
	case r.plays(ordinary):
		return []privilege{allPrivileges}
	case r.folder.shared.Writable:
		return []privilege{readPrivilege, writePrivilege}
	}
	// Readers can set their own name and color, but a client may take write-properties for the right to edit.
	return []privilege{readPrivilege}
}

func supportedPrivileges(_ *request, r *resource) (string, error) {
	all := allPrivileges
	switch r.role() {
	case inbox:
		all.parts = []privilege{readPrivilege, writePrivilege, deliverPrivilege}
	case outbox:
		all.parts = []privilege{readPrivilege, writePrivilege, sendPrivilege}
	}
	return all.describe(), nil
}

func userPrivileges(_ *request, r *resource) (content string, _ error) {
	for _, p := range granted(r) {
		content += p.flatten()
	}
	return content, nil
}

// accessList has only the user's own entry.
func accessList(q *request, r *resource) (string, error) {
	grant := ""
	for _, p := range granted(r) {
		grant += p.element()
	}
	who := tag("D:principal", href(currentUser(q, r).path()))
	return tag("D:ace", who+tag("D:grant", grant)+"<D:protected/>"), nil
}

func serveACL(q *request) error {
	if _, err := q.resolveTarget(); err != nil {
		return err
	}
	return violates("D:no-protected-ace-conflict", "access lists cannot be changed")
}
