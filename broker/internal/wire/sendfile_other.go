//go:build !linux

package wire

import (
	"errors"
	"os"
	"syscall"
)

// rawConn returns nil: on this platform bodies are copied through memory.
func rawConn(Conn) syscall.RawConn { return nil }

func (*sender) sendFile(syscall.RawConn, *os.File, int64, int64) error { return errors.ErrUnsupported }

func (*sender) sendMore(syscall.RawConn, []byte) error { return errors.ErrUnsupported }

// sender is a stub for platforms on which sendfile is not used.
type sender struct{}

func newSender() *sender { return nil }
