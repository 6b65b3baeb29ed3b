package thread

// paths is a link/cut tree (Sleator and Tarjan, 1983), which finds the root of a node while trees
// are being joined and split. Walking up from each message would take n² steps for a chain of n.
//
// Each tree is divided into downward paths. The nodes of a path form a splay tree, with ancestors
// to the left. In the root of a splay tree, the field up holds the parent of the path's top node.
type paths []path

type path struct{ up, left, right int32 }

// link attaches the root n, with its subtree, to a node of another tree.
func (p paths) link(n, parent int32) {
	p.expose(n)
	p[n].up = parent
}

// cut detaches a node, with its subtree, from its parent.
func (p paths) cut(n int32) {
	p.expose(n)
	p[p[n].left].up = 0
	p[n].left = 0
}

// root returns the root of a node's tree.
func (p paths) root(n int32) int32 {
	if p[n] == (path{}) {
		return n
	}
	p.expose(n)
	for p[n].left != 0 {
		n = p[n].left
	}
	p.splay(n) // required for the amortized time bound
	return n
}

// expose joins all nodes from the root down to n into one path, and splays n.
func (p paths) expose(n int32) {
	below := int32(0)
	for at := n; at != 0; at = p[at].up {
		p.splay(at)
		p[at].right = below
		below = at
	}
	p.splay(n)
}

// splay makes n the root of its splay tree.
func (p paths) splay(n int32) {
	for !p.isRoot(n) {
		up := p[n].up
		if !p.isRoot(up) {
			if (p[p[up].up].left == up) == (p[up].left == n) {
				p.rotate(up)
			} else {
				p.rotate(n)
			}
		}
		p.rotate(n)
	}
}

func (p paths) isRoot(n int32) bool {
	up := p[n].up
	return up == 0 || p[up].left != n && p[up].right != n
}

// rotate rotates n above its parent in the splay tree.
func (p paths) rotate(n int32) {
	up := p[n].up
	top := p[up].up
	if !p.isRoot(up) {
		if p[top].left == up {
			p[top].left = n
		} else {
			p[top].right = n
		}
	}
	var moved int32
	if p[up].left == n {
		moved = p[n].right
		p[up].left, p[n].right = moved, up
	} else {
		moved = p[n].left
		p[up].right, p[n].left = moved, up
	}
	if moved != 0 {
		p[moved].up = up
	}
	p[up].up, p[n].up = n, top
}
