package rig

import "syscall"

// killedWithParent ends a server also if the test panics or times out, when no cleanup runs.
func killedWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
