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
		{"D:write-properties", "Change properties", nil},
		{"D:write-content", "Change content", nil},
		{"D:bind", "Add members", nil},
		{"D:unbind", "Remove members", nil},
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

// ownerPrivilege returns what the owner can do with a resource. request.ownerOf admits nobody else.
func ownerPrivilege(r *resource) privilege {
	if r.is(atHome | atCollection | atObject) {
		return allPrivileges
	}
	return readPrivilege
}

func userPrivileges(_ *request, r *resource) (string, error) { return ownerPrivilege(r).flatten(), nil }

func accessList(_ *request, r *resource) (string, error) {
	who := tag("D:principal", href(principals.of(r.owner.ID).path()))
	return tag("D:ace", who+tag("D:grant", ownerPrivilege(r).element())+"<D:protected/>"), nil
}

func serveACL(q *request) error {
	if _, err := q.resolveTarget(); err != nil {
		return err
	}
	return violates("D:no-protected-ace-conflict", "access lists cannot be changed")
}
