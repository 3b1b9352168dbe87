package client

import (
	"errors"
	"fmt"
	"strings"

	"go.mongodb.org/mongo-driver/v2/mongo"
)

// Unauthorized is the code of a missing privilege.
const Unauthorized = 13

// Code returns the server's error code, or 0 for another error.
func Code(err error) int {
	if failed, ok := errors.AsType[mongo.ServerError](err); ok && len(failed.ErrorCodes()) > 0 {
		return failed.ErrorCodes()[0]
	}
	return 0
}

// Explain adds advice to an error of the connection or the login. It returns other errors, and nil, unchanged.
func Explain(err error) error {
	if err == nil {
		return nil
	}
	if Code(err) == Unauthorized {
		// The server quotes the whole command, which may have documents in it.
		cause, _, _ := strings.Cut(err.Error(), " {")
		return &explainedError{cause + "; weir connect doctor names the privileges that the user of connection.uri lacks", err}
	}
	// The driver keeps the cause of a failed handshake only as text, in its description of the topology.
	for _, known := range [][2]string{
		{"auth error", "check the user and the password in connection.uri, and its authSource, which is the database that defines the user"},
		{"certificate signed by unknown authority", "name the CA's certificate with tlsCAFile in connection.uri, or with connection.ssl.truststore"},
		{"x509:", "use a host name that the server's certificate has, and check its dates"},
		{"connection refused", "check the host and the port in connection.uri, and that the server runs"},
		{"no such host", "check the hosts in connection.uri; the worker must also resolve the names in the replica set's configuration"},
		{"server selection error", "check that a primary runs, that tls in connection.uri matches it, and whether it needs a client certificate"},
	} {
		if strings.Contains(err.Error(), known[0]) {
			return fmt.Errorf("%w; %s", err, known[1])
		}
	}
	return err
}

// explainedError replaces the text of an error.
type explainedError struct {
	text string
	err  error
}

// Error implements error.
func (e *explainedError) Error() string { return e.text }

// Unwrap returns the driver's error.
func (e *explainedError) Unwrap() error { return e.err }
