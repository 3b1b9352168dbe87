// Package drop discards received bytes cheaply, so that a load generator takes little CPU time from the broker.
//
// It was exported by accident and is not meant for use outside weir bench. Its exported names remain for compatibility,
// and it gets no new API.
package drop
