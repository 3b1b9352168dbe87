package units

import (
	"cmp"
	"strings"
	"testing"
)

func TestRemove(t *testing.T) {
	t.Parallel()
	for pair, want := range map[string]string{
		"retention.ms=7d": "604800000", "segment.ms=1h30m": "5400000", "a.ms=5min": "300000", "a.ms=1.1s": "1100", "a.ms=2w": "1209600000",
		"a.ms=250ms": "250", "a.ms=1 d 1 s": "86401000", "retention.bytes=10GiB": "10737418240", "max.message.bytes=1.5MB": "1500000",
		"producer_byte_rate=1MiB/s": "1048576", "io.max.bytes.per.second=1mb/s": "1000000",
		// These stay as they are.
		"a.ms=-1": "", "a.ms=9223372036854775807": "", "a.ms=": "", "a.ms=-1d": "", "a.ms=1M": "", "a.ms=0.5ms": "", "a.ms=1GB": "",
		"a.ms=999999999d": "", "a.ms=7d1": "", "a.bytes=1.5": "", "a.bytes=7d": "", "a.bytes=1,5GB": "", "a.bytes=9EiB": "", "a.bytes=": "",
		"log.retention.hours=7d": "", "name=1MB": "", "retention.bytes=1GB/s": "", "producer_byte_rate=10Mb/s": "", "producer_byte_rate=1MB/h": "",
		"a.bytes=0.5B": "",
	} {
		key, value, _ := strings.Cut(pair, "=")
		if got := Remove(key, value); got != cmp.Or(want, value) {
			t.Errorf("%s: got %q, want %q", pair, got, cmp.Or(want, value))
		}
	}
}
