package build

// WindowClose describes when an operator's windows close, for a downstream suppression.
type WindowClose struct {
	After int64 // stream time from the end of a window until it closes
	End   any   // func(K, int64) int64; returns the window end of a key
}

// FindWindowClose finds the nearest windowing operator on every path upstream of an operator, and returns the windows
// that close last. It returns false if some path has none.
func (b *Builder) FindWindowClose(operator string) (found WindowClose, ok bool) {
	if c, ok := b.WindowCloses[operator]; ok {
		return c, true
	}
	for _, p := range b.Graph.Parents(operator) {
		c, ok := b.FindWindowClose(p)
		if !ok {
			return c, false
		}
		if found.End == nil || c.After > found.After {
			found = c
		}
	}
	return found, found.End != nil
}
