package main

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// closing is an output that takes so many writes, and then fails.
type closing struct {
	left int
	err  error
}

func (c *closing) Write(b []byte) (int, error) {
	if c.left--; c.left < 0 {
		return 0, c.err
	}
	return len(b), nil
}

// TestOnlyWhatWasWrittenIsCommitted, whatever ends the output. A reader that has seen enough is no failure.
func TestOnlyWhatWasWrittenIsCommitted(t *testing.T) {
	t.Parallel()
	addr := shared(t)
	if code := cli.Run(t.Context(), []string{"produce", "ten", "-b", addr}, cli.Streams{In: strings.NewReader(strings.Repeat("x\n", 10)), Out: t.Output(), Err: t.Output()}, commands); code != 0 {
		t.Fatal("produce ends with ", code)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, test := range []struct {
		group string
		err   error
		code  int
		says  string
	}{
		{"head", syscall.EPIPE, 0, ""},
		{"full", errors.New("no space"), 1, "weir: no space\n"},
	} {
		var said bytes.Buffer
		if code := cli.Run(t.Context(), []string{"consume", "ten", "-g", test.group, "-b", addr}, cli.Streams{Out: &closing{3, test.err}, Err: &said}, commands); code != test.code || said.String() != test.says {
			t.Errorf("%s: exit code %d, and it says %q", test.group, code, said.String())
		}
		offsets, err := kadm.NewClient(client).FetchOffsets(t.Context(), test.group)
		if at, _ := offsets.Lookup("ten", 0); err != nil || at.At != 3 {
			t.Errorf("%s: committed is %d of 3 records that were written, %v", test.group, at.At, err)
		}
	}
}
