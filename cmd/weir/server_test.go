package main

import "testing"

func TestDialAddr(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"[::]:9092": "127.0.0.1:9092", "0.0.0.0:1": "127.0.0.1:1", "10.0.0.1:9092": "10.0.0.1:9092", "[::1]:2": "[::1]:2",
		":3": "127.0.0.1:3", "host:4": "host:4",
	} {
		if got := dialAddr(addr); got != want {
			t.Errorf("dialAddr(%s) = %s, want %s", addr, got, want)
		}
	}
}
