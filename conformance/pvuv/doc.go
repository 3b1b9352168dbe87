// Package pvuv tests the web page of the pv-uv example in Chromium, and is skipped if that is not installed.
//
// CONFORMANCE_SHOTS names a directory for screenshots of the page.
package pvuv
