// Package cutover tests the law of weir copy finish: afterwards, a statement does in the target what it would have done in the source.
//
// A seed chooses the features of an application's schema. While the application writes and migrates, weir copy run gets no settings and
// no help, and is killed during the load and later. The first finish is killed too. Then the source judges the target:
//
//   - The same random statements succeed or fail on both, and leave the same rows.
//   - Between servers of one kind, the two schema dumps are equal, and the values have the same text.
//   - Across kinds, finish must name a view that it cannot translate, and ask for nothing else.
//
// The flags -seed and -seeds choose the seeds. A seed fixes the statements, but not their timing.
package cutover
