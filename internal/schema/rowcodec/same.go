package rowcodec

// Identified returns the option of a format with its identity: a comparable value that is equal only for options that write the
// same bytes.
func Identified(id any, format Option) Option {
	return func(s *Settings) {
		format(s)
		s.formatID = id
	}
}

// SameEncoding reports whether two codecs of one type are known to write the same bytes.
func (c *Codec) SameEncoding(other *Codec) bool {
	a, b := &c.settings, &other.settings
	return a.Name == b.Name && a.Column == b.Column && a.Placeholder == b.Placeholder && a.Key == b.Key &&
		len(a.Formats) == len(b.Formats) && a.formatID == b.formatID && (len(a.Formats) == 0 || a.formatID != nil)
}
