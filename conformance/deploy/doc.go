// Package deploy tests that a streams app stays right while random changes are deployed over it.
package deploy
