package mongodb

import (
	"errors"
	"fmt"

	"github.com/weirstream/weir/internal/schema/bsondelta"
)

var errNoPath = errors.New("the table's document does not have that path. An earlier event was skipped or changed by a pipeline, " +
	"or a field has a dot in its name and the event lacks disambiguatedPaths; " + useFullDocuments)

// applyUpdate returns a document with the changes of an event's updateDescription.
func applyUpdate(old, description []byte) ([]byte, error) {
	switch {
	case description == nil:
		return nil, errors.New("the update has neither updateDescription nor fullDocument; keep one in the connector's pipeline and schema")
	case old == nil:
		return nil, errNoOldDocument
	}
	delta, err := bsondelta.Parse(description)
	if err != nil {
		return nil, fmt.Errorf("updateDescription: %w", err)
	}
	document, misfit := delta.Apply(old)
	if misfit != nil {
		return nil, fmt.Errorf("the update changes %q: %w", misfit.Path, errNoPath)
	}
	return document, nil
}
