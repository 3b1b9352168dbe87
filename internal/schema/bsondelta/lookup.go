package bsondelta

import "go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

// The values of schemaformat.LookupHeader. MongoDB's connector has no such header, so the source sends it only where [LookupFailed]
// would be wrong without it.
const (
	FailedLookup = "failed" // updateLookup found no document
	NoLookup     = "none"   // the null is from a schema, or stands for a missing post-image
)

// RepairHeader marks the event of a drop or a rename after which the source repairs the topic. Readers skip such an event: a delete follows
// for each document that is gone, or else an event of the type invalidate.
const RepairHeader = "weir.mongodb.repair"

// LookupFailed reports whether an update lacks its document because that was deleted before updateLookup read it. A copy may then
// lack the document, or have a newer one, and the delete follows. The types are those of the event's fields, and header may be "".
func LookupFailed(header string, fullDocument, documentKey bsoncore.Type) bool {
	if header == FailedLookup || header == NoLookup {
		return fullDocument == bsoncore.TypeNull && header == FailedLookup
	}
	// The default schema, which has the key as text, has a null in every update without a document.
	return fullDocument == bsoncore.TypeNull && documentKey != bsoncore.TypeString
}
