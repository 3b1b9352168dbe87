package mongodb

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// resender stands for a worker whose topic cannot be compared, so that it asks for all rows.
type resender struct {
	err   error
	final bool
	after sourcestate.Cursor
	table sourcestate.Table
}

func (r *resender) Begin(t sourcestate.Table) sourcestate.Repair {
	r.final, r.after, r.table = false, nil, t
	return r
}

func (r *resender) Next() (sourcestate.Step, error) {
	if r.final {
		return sourcestate.Step{Action: sourcestate.Done}, r.err
	}
	return sourcestate.Step{Action: sourcestate.ReadChunk, After: r.after}, r.err
}

func (r *resender) Rows(_ []*plugin.Record, end sourcestate.Cursor) {
	r.after, r.final = end, end == nil
}

func (*resender) Close() {}

// withGap returns a task that has copied the orders, and is open at an offset that asks for their repair.
func withGap(t *testing.T, uri string, r *resender, values map[string]string) *sourceTask {
	t.Helper()
	task := &sourceTask{t: t}
	must(t, task.open(uri))
	task.readUntil(func() bool { return task.offset["copy"] == nil })
	task.offset["repairs"], task.orders, task.values = "+shop.orders", nil, values
	must(t, task.open(uri))
	task.Source.(sourcestate.TableSource).UseRepairs(r)
	return task
}

func TestInterruptedRepairBeginsAgain(t *testing.T) {
	uri := newShop().serve(t)
	task := withGap(t, uri, &resender{}, nil)
	task.readUntil(func() bool { return len(task.orders) > 0 })
	must(t, task.open(uri))
	task.Source.(sourcestate.TableSource).UseRepairs(&resender{})
	task.readUntil(func() bool { return task.offset["repairs"] == nil })
	if wantConditions(t, task.conditions); !slices.Equal(task.orders, []int{1, 2, 1, 2, 3}) {
		t.Errorf("got the orders %v", task.orders)
	}
}

func TestGapThatNewSettingsCannotRepairIsACondition(t *testing.T) {
	for name, values := range map[string]map[string]string{
		"an outbox's transform": {"transforms": "o", "transforms.o.type": "io.debezium.transforms.outbox.EventRouter"},
		"no deletes":            {"publish.full.document.only": "true"},
	} {
		t.Run(name, func(t *testing.T) {
			task := withGap(t, newShop().serve(t), &resender{}, values)
			task.readUntil(func() bool { return task.offset["repairs"] == nil })
			if wantConditions(t, task.conditions, "copy_differs shop.orders"); task.orders != nil {
				t.Errorf("got the orders %v", task.orders)
			}
		})
	}
}

func TestOnlyTheRepairOfAnArchiveMayLeaveDocuments(t *testing.T) {
	for _, mode := range []string{sourcestate.Auto, sourcestate.Archive} {
		worker := &resender{}
		task := withGap(t, newShop().serve(t), worker, map[string]string{"repair.mode": mode})
		task.readUntil(func() bool { return task.offset["repairs"] == nil })
		if len(task.orders) != 3 || worker.table.MayLeaveRows != (mode == sourcestate.Archive) {
			t.Errorf("%s: got the orders %v, and %+v", mode, task.orders, worker.table)
		}
	}
}

func TestRepairOutlastsAnExpiredTimeButNoErrorThatRecurs(t *testing.T) {
	const snapshotTooOld = 239
	for _, c := range []struct {
		failures int
		err      error
		want     string
	}{{1, nil, ""}, {100, nil, "minSnapshotHistoryWindowInSeconds"}, {0, errors.New("the topic is gone"), "the topic is gone"}} {
		server := newShop()
		task := withGap(t, server.serve(t), &resender{err: c.err}, nil)
		server.mu.Lock()
		server.code, server.fails = snapshotTooOld, func(command bson.Raw) bool {
			if !strings.Contains(command.String(), "atClusterTime") {
				return false
			}
			c.failures--
			return c.failures >= 0
		}
		server.mu.Unlock()
		if c.want == "" {
			if task.readUntil(func() bool { return task.offset["repairs"] == nil }); !slices.Equal(task.orders, []int{1, 2, 3}) {
				t.Errorf("got the orders %v", task.orders)
			}
			continue
		}
		var err error
		for i := 0; i < 50 && err == nil; i++ {
			_, err = task.Read(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}
