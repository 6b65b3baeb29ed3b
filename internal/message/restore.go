package message

import "io"

// maxRestored is how many bytes of part headers RestoreParts reads.
const maxRestored = 8 << 20

// RestoreParts fills in the media types, parameters and file names that a truncated Summary
// omitted, by rereading the headers of its leaf parts. Unlike Complete, it keeps the structure and
// envelopes, and needs at most a few times 8 MiB. It modifies s, which must not be shared yet or
// stored afterwards. Errors come from src.
func (s *Summary) RestoreParts(src Source) error {
	if s.Flags&Truncated == 0 {
		return nil
	}
	r, err := src.Open()
	if err != nil {
		return err
	}
	w := restorer{r: r, prefix: int64(src.Prefix), left: maxRestored}
	return w.part(s.Root)
}

type restorer struct {
	r      io.ReaderAt
	prefix int64
	left   int64 // what remains of maxRestored
	parser Parser
}

func (w *restorer) part(p *Part) error {
	for _, child := range p.Parts {
		if err := w.part(child); err != nil {
			return err
		}
	}
	if len(p.Parts) > 0 || p.HeaderSize == 0 || p.HeaderSize > w.left {
		return nil
	}
	w.left -= p.HeaderSize
	header, err := w.parser.Parse(io.NewSectionReader(w.r, w.prefix+p.HeaderOffset, p.HeaderSize))
	if err != nil {
		return err
	}
	read := header.Root
	if read.Parts != nil || read.Message != nil && p.Message == nil {
		return nil // a container beyond the limits on depth and parts stays opaque
	}
	p.Params, p.Rare = read.Params, read.Rare
	if p.Message != nil {
		return w.part(p.Message.Root)
	}
	p.Media = read.Media
	return nil
}
