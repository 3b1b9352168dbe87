// Package docs tests the documentation pages. Every Go block must be an excerpt of a compiled file (go test ./docs),
// and every command must run (go test ./docs -commands). CONTRIBUTING.md explains how to write a page.
package docs
