package httpclient

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Fault says what a failure is attributed to, and so what a sink does about it. This file has the table of statuses and
// causes for the sinks that speak HTTP. What it does not list is the system's fault, because that loses no record.
type Fault int8

const (
	// SystemFault fails the task, and the records are redelivered.
	SystemFault Fault = iota
	// RecordFault fails a record. A request with several records is split to find it.
	RecordFault
	// TransientFault repeats the same request. If it outlasts the retries, the task fails.
	TransientFault
)

// FaultOf classifies an error of [Client.Do].
func FaultOf(err error) Fault {
	if e, ok := errors.AsType[*StatusError](err); ok {
		return e.fault
	}
	return SystemFault
}

// statusFault classifies a status by itself.
func statusFault(status int) Fault {
	switch status {
	case http.StatusBadRequest, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		return RecordFault
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return TransientFault
	}
	if status >= http.StatusInternalServerError {
		return TransientFault
	}
	return SystemFault
}

// IsTransient reports whether a request with this status is repeated, for a sink that does not use a [Client].
func IsTransient(status int) bool { return statusFault(status) == TransientFault }

// IsNotFound reports whether a request has failed with 404 or 410. That is the system's fault, unless a record has
// chosen the URL.
func IsNotFound(err error) bool {
	status := Status(err)
	return status == http.StatusNotFound || status == http.StatusGone
}

// mayStillRun reports whether the service may go on with an attempt that has failed. A 5xx can come from a gateway that
// has stopped waiting.
func mayStillRun(err error) bool {
	_, login := errors.AsType[*tokenError](err)
	status := Status(err)
	return !login && (status == 0 || status >= http.StatusInternalServerError)
}

// CauseError is a search server's description of a failed request or item.
type CauseError struct {
	Type     string      `json:"type"`
	Reason   string      `json:"reason"`
	CausedBy *CauseError `json:"caused_by"`
}

// Fault classifies a failure with this cause. Only the cause can blame a record: a closed index gives 400, and a
// pipeline that rejects a document gives 500.
func (c *CauseError) Fault(status int) Fault {
	switch {
	case status == http.StatusRequestEntityTooLarge, c.concernsContent() && !c.concernsSetup():
		return RecordFault
	case status == http.StatusConflict, statusFault(status) == TransientFault: // a conflict is a concurrent update
		return TransientFault
	}
	return SystemFault
}

// concernsContent reports whether a document can cause an error of this type.
func (c *CauseError) concernsContent() bool {
	switch c.Type {
	case "mapper_parsing_exception", "document_parsing_exception", "strict_dynamic_mapping_exception",
		"parse_exception", "x_content_parse_exception", "json_parse_exception", "stream_constraints_exception",
		"input_coercion_exception", "number_format_exception", "not_x_content_exception", "fail_processor_exception", "script_exception",
		"illegal_argument_exception", "mapper_exception":
		return true
	}
	return false
}

// concernsSetup reports whether a reason at any depth is about the index or the cluster.
func (c *CauseError) concernsSetup() bool {
	if c == nil {
		return false
	}
	general := c.Type == "illegal_argument_exception" || c.Type == "mapper_exception"
	return general && slices.ContainsFunc([]string{
		"no write index", "pipeline with id", "only write ops", "index request targeting", "alias [", "Alias [",
		"Validation Failed: 1: this action would add", // the shard limit keeps the server from creating the index
		"timed out while waiting for a dynamic mapping update",
		"_id must be unset", // a time series derives its ids
	}, func(prefix string) bool { return strings.HasPrefix(c.Reason, prefix) }) || c.CausedBy.concernsSetup()
}

// Error returns the types and the start of the reasons.
func (c *CauseError) Error() string {
	text := fmt.Sprintf("%s: %.500s", c.Type, c.Reason)
	if c.CausedBy != nil {
		text += ": " + c.CausedBy.Error()
	}
	return text
}
