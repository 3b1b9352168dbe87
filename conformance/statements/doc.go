// Package statements tests that weir sql gives PostgreSQL's answer to random typed statements, or refuses them.
package statements
