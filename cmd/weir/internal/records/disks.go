package records

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

const (
	// littleSpace is how much a disk may have left for people to be told of it.
	littleSpace = 64 << 20
	// diskTimeout bounds the question for it.
	diskTimeout = 10 * time.Second
)

// diskTrouble tells of brokers that are short of disk space or cannot use their disk: clients try for as long
// as they may what a broker refuses for that, and only say in the end that time has run out.
func diskTrouble(ctx context.Context, adm *kadm.Client) error {
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	brokers, _ := adm.DescribeAllLogDirs(ctx, nil) // brokers that do not answer tell nothing
	var found []error
	for _, dir := range brokers.Sorted() {
		switch {
		case dir.Err != nil:
			found = append(found, fmt.Errorf("broker %d cannot use %s: %w", dir.Broker, dir.Dir, dir.Err))
		case dir.UsableBytes >= 0 && dir.UsableBytes < littleSpace:
			found = append(found, fmt.Errorf("the disk of broker %d is full: %d bytes are free for %s; make room there", dir.Broker, dir.UsableBytes, dir.Dir))
		}
	}
	return errors.Join(found...)
}
