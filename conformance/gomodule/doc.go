// Package gomodule tests Weir as a published Go module. It packs the tracked files into a module zip, serves the zip from a
// directory as GOPROXY, and runs "go install" and "go get" against it.
//
// In the gate the tests resolve and load every package, but do not compile them.
package gomodule
