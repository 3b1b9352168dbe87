// Package convert provides the built-in converters, which serialize Connect data to record bytes and back. Each has
// the class name of the corresponding Kafka Connect converter.
package convert

import "github.com/weirstream/weir/connect/plugin"

// Formats returns the built-in converters.
func Formats() []plugin.Format {
	return append([]plugin.Format{jsonFormat(), textFormat(), bytesFormat(), headerFormat()}, numberFormats()...)
}
