package runtime

import "testing"

func TestPartitionMatchesKafka(t *testing.T) {
	// From Kafka's own murmur2 test.
	for key, want := range map[string]int32{
		"21": -973932308, "foobar": -790332482, "a-little-bit-long-string": -985981536,
		"a-little-bit-longer-string": -1486304829, "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8": -58897971, "abc": 479470107,
	} {
		if got := Hash([]byte(key)); got != uint32(want)&0x7fffffff {
			t.Errorf("%s hashes to %d", key, got)
		}
	}
	if p := Partition([]byte("abc"), 4); p != 479470107%4 {
		t.Errorf("partition %d", p)
	}
}
