package roworder

import (
	"testing"
	"time"

	"github.com/weirstream/weir/connect/plugin"
)

func TestKeysWithSpacesDiffer(t *testing.T) {
	t.Parallel()
	if a, b := keyText(plugin.Struct{"a b", "c"}), keyText(plugin.Struct{"a", "b c"}); a == b {
		t.Error(a)
	}
}

func TestOrderOfKeyTypesWithinAMillisecond(t *testing.T) {
	t.Parallel()
	const narrow, wide = "id:int32", "id:int64"
	at := func(partition int32, offset int64) *plugin.Record {
		return &plugin.Record{Partition: partition, Offset: offset, Time: time.UnixMilli(5)}
	}
	var k KeyTypes
	k.change(narrow, at(0, 0))
	if k.follows(wide, at(1, 0)) {
		t.Error("a wider key is older")
	}
	k.change(wide, at(1, 7))
	k.Add(at(1, 7), func() bool { return false })
	if !k.follows(narrow, at(0, 9)) || !k.follows(narrow, at(1, 6)) || k.follows(narrow, at(1, 8)) {
		t.Error("want the narrow key to be older, unless it comes later in the same partition")
	}
}
