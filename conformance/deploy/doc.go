// Package deploy tests that a streams app stays correct while random topology changes are deployed.
package deploy
