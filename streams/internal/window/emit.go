package window

import "fmt"

// EmitStrategy specifies when windowed results are emitted.
type EmitStrategy int

// The strategies.
const (
	OnWindowUpdate EmitStrategy = iota
	OnWindowClose
)

// CheckEmit validates an emit strategy. neverClose is set if the windows have no end or an infinite grace period.
func CheckEmit(e EmitStrategy, neverClose bool) error {
	switch {
	case e != OnWindowUpdate && e != OnWindowClose:
		return fmt.Errorf("%w: unknown emit strategy %d", ErrWindow, e)
	case e == OnWindowClose && neverClose:
		return fmt.Errorf("%w: they never close, so nothing would be emitted", ErrWindow)
	default:
		return nil
	}
}
