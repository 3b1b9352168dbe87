//go:build !linux

package rig

import "syscall"

// killedWithParent returns no attributes, since only Linux has one for this.
func killedWithParent() *syscall.SysProcAttr { return nil }
