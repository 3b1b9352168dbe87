// Package app implements streams.App: its configuration, state directory, workers and background goroutines.
package app
