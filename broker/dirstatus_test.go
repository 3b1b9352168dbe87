package broker_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/dirstatus"
	"github.com/weirstream/weir/internal/env"
)

func TestTheDirectoryReportIsSentOnRequestAndNamesFailures(t *testing.T) {
	t.Parallel()
	machine, disk := env.Real(), env.NewMemFS()
	machine.FS = disk
	addr, _, _ := start(t, broker.Config{Dir: "/data", Env: machine})
	client := franz(t, addr)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	if err := disk.MkdirAll("/data/z-stray", 0o750); err != nil {
		t.Fatal(err)
	}
	req := kmsg.NewPtrDescribeLogDirsRequest()
	if dir := describeDir(t, client, req); dir.UnknownTags.Len() != 0 {
		t.Error("a plain request got a private field")
	}
	dirstatus.Request(req)
	disk.OnOp(func(op env.Op) error {
		if op.Kind == env.OpList && strings.HasSuffix(op.Name, "t-0") {
			return syscall.EACCES
		}
		return nil
	})
	defer disk.OnOp(nil)
	report, err := dirstatus.Read(describeDir(t, client, req))
	if err != nil || len(report.SetAside) != 1 || !strings.Contains(report.ScanError, "permission denied") || report.Refusal != "" {
		t.Errorf("with an unreadable partition directory: %+v, %v", report, err)
	}
}

func describeDir(t *testing.T, client *kgo.Client, req *kmsg.DescribeLogDirsRequest) *kmsg.DescribeLogDirsResponseDir {
	t.Helper()
	resp, err := req.RequestWith(t.Context(), client.SeedBrokers()[0])
	if err != nil || len(resp.Dirs) != 1 {
		t.Fatal(resp, err)
	}
	return &resp.Dirs[0]
}
