// Package rig runs the external processes that tests need: database servers from Debian's packages,
// and brokers and workers as processes of the weir binary, so that tests can kill them.
//
// Missing packages are installed, which requires root. Each server runs in its own directory,
// on a free port, as the user that its package created.
package rig
