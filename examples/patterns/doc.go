// Package patterns has three short stream applications that depend on the order of records, on timers and on final windows. Each
// solves a task from a tutorial of another project.
package patterns
