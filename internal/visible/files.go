package visible

import (
	"slices"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/message/unwrap"
)

// HasFiles reports whether the page of a message lists a file, judging by its structure. Signatures, images
// inside HTML and invitations are not files. If HidesFiles is true, only ListsFiles knows the answer.
func HasFiles(root *message.Part) bool { return len(Choose(root, nil, HTML).Files) > 0 }

// HidesFiles reports whether a message must be read to know if it has files.
func HidesFiles(root *message.Part) bool { return unwrap.IsSigned(root) }

// ListsFiles is like HasFiles, but reads the message if it has to. Errors come from src.
func ListsFiles(sum *message.Summary, src message.Source) (bool, error) {
	sum, _, err := unwrap.Signed(sum, src)
	if err != nil {
		return false, err
	}
	return HasFiles(sum.Root), nil
}

// MatchFileName reports whether the needle occurs in the name of a file or an invitation of the message
// itself. Errors come from src.
func MatchFileName(sum *message.Summary, src message.Source, n *message.Needle) (bool, error) {
	sum, _, err := open(sum, src)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(Choose(sum.Root, nil, HTML).names(), n.In), nil
}

// names returns the names that the sender gave to the files and invitations.
func (p *Parts) names() (names []string) {
	for _, l := range slices.Concat(p.Files, p.Invitations) {
		if name := l.Part.FileName(); name != "" {
			names = append(names, name)
		}
	}
	return names
}
