// Package capability declares the optional methods of serdes and of the values that they decode. Package serde documents those that
// users may implement. The others are for the library's own serdes, here and in the packages under schema.
package capability

// Copying is a serde that may be able to copy a value instead of encoding and decoding it.
type Copying interface {
	// Copier returns a copier as package statestore describes it, or nil.
	Copier() any
}

// CopierOf returns the copier of a serde, or nil if it has none.
func CopierOf(serde any) any {
	if s, ok := serde.(Copying); ok {
		return s.Copier()
	}
	return nil
}

// Partitioned is a serde whose output is partitioned by only a part of its bytes. A windowed key, for example, goes to the same partition
// as the key without the window.
type Partitioned interface {
	PartitionKey(encoded []byte) []byte
}

// Wrapping is a [Partitioned] serde that appends to the bytes of another.
type Wrapping interface {
	Partitioned
	// PartitionSerde returns the other serde.
	PartitionSerde() any
}

// Checked is a default serde, which rejects keys and values that it cannot encode in full.
type Checked interface {
	// Unchecked returns the serde whose bytes it writes.
	Unchecked() any
}

// ManyEncodings is serde.ManyEncodings, for the packages that serde imports or that cannot import it.
type ManyEncodings interface {
	ManyEncodings() bool
}

// Comparing is a serde that can tell whether another of its type writes the same bytes.
type Comparing interface {
	SameEncoding(other any) bool
}

// KeyVariant is a source's serde that has a variant of the same type for reading keys.
type KeyVariant interface {
	ForKeys() any
}

// LosslessVariant is a source's serde that has a variant of the same type for stores and internal topics.
type LosslessVariant interface {
	Lossless() any
}

// Registering is a serde that may use a schema registry.
type Registering interface {
	// RegistryClient returns a *schemaclient.Client, which may be nil.
	RegistryClient() any
}

// RegistryOf returns the registry client of a serde or of the one that it wraps, or nil.
func RegistryOf(serde any) any {
	switch s := serde.(type) {
	case Registering:
		return s.RegistryClient()
	case Wrapping:
		return RegistryOf(s.PartitionSerde())
	}
	return nil
}

// Keyless is a value that may concern no single row, such as the event of a dropped collection. MongoDB's connector gives such
// a record a key all the same, which is not of the type of the other keys.
type Keyless interface {
	Keyless() bool
}

// Snapshot is a change event that may be a row of a snapshot.
type Snapshot interface {
	IsSnapshot() bool
}

// Update is a change event that may change a row that has existed before it.
type Update interface {
	IsUpdate() bool
}

// RowEvent is a change event that names the serde for the rows of its table.
type RowEvent interface {
	RowSerde() any
}

// DocumentEvent is a [RowEvent] that applies to an encoded row.
//
// An update in MongoDB names paths in the document. The row's type may lack them, or may not show whether they exist: an empty
// array and a missing one can be the same Go value. So the store keeps the document, and rows are decoded from it. A field that a
// later version of the application adds to the type then has its value too.
type DocumentEvent interface {
	// ApplyEncoded is like the method Apply of streams.RowChange, but always gets the old row. It returns an error if the result
	// cannot be decoded, or if the old row is of another document with the same key.
	ApplyEncoded(old []byte) ([]byte, error)
}
