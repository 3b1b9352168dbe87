// Package released holds the tree to what earlier versions promised. Each directory of testdata is a version: its
// exported API, keys, metrics and protocol versions as text, programs that were written against it, and archives of
// the data that it wrote: a single node, a cluster, connect, the delay service and dead letters.
//
// Each test of an archive has its recorder beside it, which runs with -record VERSION. Recorded data has to read the
// same on any later day, and on any machine.
package released
