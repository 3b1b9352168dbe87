package extension

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTheListIsBounded(t *testing.T) {
	t.Parallel()
	var sent DirReport
	for range MaxDirEntries + 2 {
		sent.Add(DirEntry{Path: "p"})
	}
	var dir kmsg.DescribeLogDirsResponseDir
	AttachDirReport(&dir, sent)
	if got, err := ReadDirReport(&dir); err != nil || len(got.Entries) != MaxDirEntries || got.Omitted != 2 {
		t.Errorf("%d listed, %d omitted, %v", len(got.Entries), got.Omitted, err)
	}
}

func TestAMissingReportIsEmptyAndAMalformedOneAnError(t *testing.T) {
	t.Parallel()
	var dir kmsg.DescribeLogDirsResponseDir
	if got, err := ReadDirReport(&dir); err != nil || got.Entries != nil {
		t.Errorf("without the field: %v, %v", got, err)
	}
	Attach(&dir.UnknownTags, 1)
	if _, err := ReadDirReport(&dir); err == nil {
		t.Error("a malformed report was accepted")
	}
}
