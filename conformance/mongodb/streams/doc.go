// Package streams checks streams.TableFromChanges against MongoDB.
//
// A seed writes random documents and updates. The source connector reads them in many configurations, and each topic becomes a
// table of structs. The table must end with what the driver decodes from the collection. Unless the source looks documents up,
// which may skip states, each row must also go through exactly the states that its document had.
package streams
