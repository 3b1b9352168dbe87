// Package schema connects a program to a schema registry: Weir's, or any other that has Confluent's API.
//
// A [Client] is passed to the serdes in the packages avro, protobuf and jsonschema below this one, which serve streams and
// consumer. A program links only the formats that it imports. The serdes ask the registry once for each schema.
package schema

import (
	"log/slog"
	"net/http"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/schemaclient"
)

// ErrUnavailable is wrapped by the error of a serde whose registry is unreachable, too slow, overloaded or read-only, or
// refuses the login. The record is not at fault: streams, consumer and connect wait and retry, and make no dead letter.
var ErrUnavailable = unavailable.Err

// Config configures a [Client].
type Config struct {
	// URLs are the addresses of the registry, such as http://localhost:8081. If one fails, the next is tried. The default
	// is the property schema.registry.url.
	URLs []string
	// Properties holds the keys of Confluent's client: basic.auth.user.info, bearer.auth.token, schema.registry.ssl.* and
	// the others in docs/schemas/formats.md. An unknown key is an error.
	Properties map[string]string
	// Logger is told when the registry becomes unavailable, and when it is back. The default discards the messages.
	Logger *slog.Logger
	// HTTPClient, if set, sends the requests. It cannot be combined with the schema.registry.ssl.* properties.
	HTTPClient *http.Client
}

// Client calls a schema registry and caches its schemas. It is safe for concurrent use, so a program needs only one. It
// keeps no connection open, and need not be closed.
type Client schemaclient.Client

// NewClient checks the configuration and returns a client. It does no I/O.
func NewClient(cfg Config) (*Client, error) {
	c, err := schemaclient.New(schemaclient.Config(cfg))
	return (*Client)(c), err
}
