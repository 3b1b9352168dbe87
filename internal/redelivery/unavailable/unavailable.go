// Package unavailable defines the error that separates a failure of the system from a failure of a record. It is a package of
// its own so that streams and consumer can recognize the error without linking the schema registry's client.
package unavailable

import "errors"

// Err is wrapped by the error of a serde or converter that could not reach a service that it needs, such as a schema registry.
// The record is not at fault: the caller waits and tries again.
var Err = errors.New("service unavailable")
