package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

func weirPlan(t *testing.T, in, args string) (code int, out string) {
	var text strings.Builder
	streams := cli.Streams{In: strings.NewReader(in), Out: &text, Err: &text}
	code = cli.Run(t.Context(), strings.Fields("plan -o json "+args), streams, commands)
	return code, text.String()
}

func TestPlanSizes(t *testing.T) {
	for args, want := range map[string][4]int64{ // brokers, partitions, GB of disk, MB/s of network; 864M records of 1 kB are 10 MB/s
		"--records 1k":    {3, 3, 0, 0},
		"--records 864M":  {8, 8, 3240, 18},
		"--records 10k/s": {8, 8, 3240, 18},
		"--records 600,000/min --network 1.25GB/s":  {8, 8, 3240, 18},
		"--records 36M/h":                           {8, 8, 3240, 18},
		"--records 0.5/s":                           {3, 3, 0, 0},
		"--records 864M --retention 1h -r 1":        {1, 3, 51, 42},
		"--records 864M --retention 1h --bench -":   {8, 8, 19, 18},
		"--records 864M --retention 1h --groups 98": {5, 5, 30, 1071},
	} {
		var s struct {
			Brokers, Partitions int
			DiskPerBroker       int64 `json:"disk_bytes_per_broker"`
			NetworkPerBroker    int64 `json:"network_bytes_per_second_per_broker"`
		}
		code, out := weirPlan(t, `{"bytes":100000000,"seconds":5}`, args)
		err := json.Unmarshal([]byte(out), &s)
		if got := [4]int64{int64(s.Brokers), int64(s.Partitions), s.DiskPerBroker / 1e9, s.NetworkPerBroker / 1e6}; code != 0 || err != nil || got != want {
			t.Errorf("%s: got %v, want %v: %s", args, got, want, out)
		}
	}
}

func TestPlanWithTieredStorage(t *testing.T) {
	for args, want := range map[string][4]int64{ // brokers, GB of disk, GB in the bucket, MB/s of network
		"--records 864M --retention 365d --local-retention 1d": {3, 1238, 315_360, 85},
		"--records 864M --retention 1h --local-retention 1h":   {3, 51, 36, 85},
		"--records 1M --retention 365d --local-retention 1h":   {3, 4, 365, 0}, // the open segments outweigh the hour
	} {
		var s struct {
			Brokers          int64
			DiskPerBroker    int64 `json:"disk_bytes_per_broker"`
			Remote           int64 `json:"remote_bytes"`
			NetworkPerBroker int64 `json:"network_bytes_per_second_per_broker"`
		}
		code, out := weirPlan(t, "", args)
		err := json.Unmarshal([]byte(out), &s)
		if got := [4]int64{s.Brokers, s.DiskPerBroker / 1e9, (s.Remote + 5e8) / 1e9, s.NetworkPerBroker / 1e6}; code != 0 || err != nil || got != want {
			t.Errorf("%s: got %v, want %v: %s", args, got, want, out)
		}
	}
	if _, out := weirPlan(t, "", "--records 1M"); strings.Contains(out, "remote") || strings.Contains(out, "local") {
		t.Errorf("a plan without tiered storage mentions it: %s", out)
	}
}

func TestPlanBadInput(t *testing.T) {
	for args, want := range map[string]int{
		"": 2, "--records 2B": 2, "--records 1M --size 0": 2, "--records 1M --peak NaN": 2, "--records 1M --retention -1": 2, "--records 1M -r 0": 2,
		"--records 1M/week": 2, "--records 1,5M": 2, "--records /s": 2, "--records 1M --size 1kB/s": 2, "--records 1M --disk 1,5TB": 2,
		"--records 1M --network 10Gb/s": 2, "--records 1M --broker-speed 1GB/h": 2,
		"--records 1M --local-retention 8d": 2, "--records 1M --local-retention 0s": 2, "--records 1M --local-retention=": 2,
		"--records 1P --size 1GB": 2, "--records 1M --bench -": 1, "--records 1M --bench missing.json": 1,
	} {
		if code, out := weirPlan(t, "{}", args); code != want {
			t.Errorf("%s: exit code %d, want %d: %s", args, code, want, out)
		}
	}
}
