package client

import (
	"math/bits"
	"reflect"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// recordPool is a [kgo.PoolRecords]: it reuses the structs into which a client decodes fetched batches. The bytes of keys,
// values and headers are not pooled, since serdes, processors and error handlers may keep them.
type recordPool struct {
	bySize [bits.UintSize + 1]sync.Pool // of *[]kgo.Record, by the bit length of the capacity
}

// GetRecords implements kgo.PoolRecords.
func (p *recordPool) GetRecords(n int) []kgo.Record {
	if records, ok := p.bySize[bits.Len(uint(n))].Get().(*[]kgo.Record); ok && cap(*records) >= n {
		return *records
	}
	return make([]kgo.Record, n) // replaces the one that was too small
}

// PutRecords implements kgo.PoolRecords.
func (p *recordPool) PutRecords(records []kgo.Record) {
	p.bySize[bits.Len(uint(cap(records)))].Put(&records)
}

// mayRecycle reports whether cl's fetched records can go back to its recordPool right after a poll. A pool of the user's
// might take back their bytes too.
func mayRecycle(cl *kgo.Client) bool {
	return len(optionList[kgo.Pool](cl, kgo.WithPools)) == 1 && !hasRecordHook(cl)
}

// hasRecordHook reports whether a hook of the user's sees cl's records. It may keep them, so their memory is not reused.
func hasRecordHook(cl *kgo.Client) bool {
	return slices.ContainsFunc(optionList[kgo.Hook](cl, kgo.WithHooks), func(h kgo.Hook) bool {
		switch h.(type) {
		case kgo.HookFetchRecordBuffered, kgo.HookFetchRecordUnbuffered,
			kgo.HookProduceRecordBuffered, kgo.HookProduceRecordPartitioned, kgo.HookProduceRecordUnbuffered:
			return true
		}
		return false
	})
}

// optionList returns the arguments of a variadic option, which franz-go reports as a slice of an unexported type.
func optionList[T any](cl *kgo.Client, option any) []T {
	var list []T
	reflect.ValueOf(&list).Elem().Set(reflect.ValueOf(cl.OptValue(option)))
	return list
}
