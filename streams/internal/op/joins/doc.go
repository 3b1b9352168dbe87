// Package joins implements the join operators, with one file for each kind:
//
//   - streams.go: windowed stream-stream joins; unmatched.go buffers the unmatched records of an outer side until
//     their window closes
//   - self.go: stream self-joins
//   - table.go: stream-table joins, including global tables
//   - tables.go: table-table joins on the primary key
//   - foreign.go: foreign-key table joins; subscription.go defines the messages that their tasks exchange, and
//     requests.go tracks those that await a response
package joins
