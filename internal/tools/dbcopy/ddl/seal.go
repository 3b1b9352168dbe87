package ddl

import "context"

// A Sealer is a [Finisher] with steps that have to follow the last check of a cutover.
type Sealer interface {
	// Seal returns the objects that would act on that check or on the cutover's statements, such as row security. It also returns an
	// obstacle for each of the contents that the source has changed since [Finisher.Contents], which no log shows.
	Seal(ctx context.Context) ([]Difference, error)
}
