// Package mongodb copies MongoDB collections into topics, and topics into collections, with the configurations and the
// records of MongoDB's own connector.
package mongodb

import (
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/source"
	"github.com/weirstream/weir/connect/plugin"
)

// Source returns the connector that copies collections and then streams their changes.
func Source() plugin.Connector { return source.Connector() }

// Sink returns the connector that writes records and change events into collections.
func Sink() plugin.Connector { return sink.Connector() }
