package main

// Connectors accept time zones by name, and neither the container image nor every host has a database of them. A host's
// own database takes precedence.
import _ "time/tzdata"
