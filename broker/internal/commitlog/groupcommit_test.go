package commitlog

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
)

func TestItemsThatArriveDuringACommitShareTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, results := newCommitQueue[int](), make(chan error)
		var groups [][]int
		commit := func(items []int) error {
			groups = append(groups, items)
			return <-results
		}
		var errs [3]error
		for i := range errs {
			go func() { errs[i] = q.Do(i, commit) }()
			synctest.Wait()
		}
		failed := errors.New("sync failed")
		results <- nil
		results <- failed
		synctest.Wait()
		if !slices.EqualFunc(groups, [][]int{{0}, {1, 2}}, slices.Equal) || errs != [3]error{nil, failed, failed} {
			t.Errorf("groups %v, errors %v", groups, errs)
		}
	})
}
