// Package alerts tests the rules and the dashboard of weir alerts on real failures. A test scrapes its processes before, during and
// after a failure, and promtool runs the unchanged rules on those scrapes, each of which stands for a minute.
//
// promtool comes from Debian's package prometheus; the tests are skipped without it. CONFORMANCE_BIN names the binary; by default
// the tests build it. The rules about dead letters, mirrors and backups are tested in package deadletters.
package alerts
