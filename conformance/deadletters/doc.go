// Package deadletters tests the dead letter tools end to end: commands that are killed, the web page in a
// real browser, and the alert rules in Prometheus. Chromium and Prometheus come from Debian's packages; a test is
// skipped if its program is not installed.
//
// CONFORMANCE_BIN names the binary; by default the tests build it. CONFORMANCE_LETTERS is the number of dead
// letters; the full size is 100000. CONFORMANCE_SHOTS names a directory for screenshots of the page.
package deadletters
