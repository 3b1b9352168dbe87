// Package wire reads Kafka protocol requests and writes responses. It handles framing, headers, decoding within a memory
// budget, and responses that reference log ranges instead of copying them.
package wire
