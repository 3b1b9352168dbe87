// Package apporacle tests that stream apps with their default settings compute what SQL would.
//
// A seed selects a chain of up to three apps, their queries, and a list of steps: kills, stops, deploys, bounded runs, outages, and
// absences that outlast tombstones, records and offsets. The output topics must equal the answers that plain loops compute from the
// input. The same seeds run in the simulated cluster and on Apache Kafka, each of which is a [World].
//
// [RunModel] chains operators at random instead, and compares the app with one thread that reads the merged input.
package apporacle
