// Package published tests applications that other projects have published, rebuilt with Weir's DSL and its defaults. The input and
// the expected values are their authors'. Each runs in the test driver, live, and as a backlog, on four partitions.
package published
