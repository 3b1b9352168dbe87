// Package dbcopy tests weir copy on real servers: its types, existing schemas, refusals, passwords, its other host, and its speed. The
// seeded test of migrations and crashes is in package copies.
package dbcopy
