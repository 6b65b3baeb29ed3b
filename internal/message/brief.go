package message

// maxBriefStructure is the encoded size of a few hundred parts. Decoded, a structure takes up to
// twenty times its encoded size.
const maxBriefStructure = 16 << 10

// DecodeBrief is like Decode, for callers that process many summaries, such as a message list. If
// the message has hundreds of parts, they are not decoded and Root is nil.
func DecodeBrief(b []byte) (*Summary, error) {
	if len(b) > maxBriefStructure {
		d, s := newDecoder(b), new(Summary)
		if d.head(s); d.Err() == nil && d.Len() > maxBriefStructure {
			return s, nil
		}
	}
	return Decode(b)
}
