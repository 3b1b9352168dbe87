package metadata

import "slices"

// keptDeletions is how many ids of deleted topics an image remembers, beside those of the last command.
const keptDeletions = 10_000

// WasDeleted reports whether the image knows that a topic id was deleted. That an id is unknown proves nothing: the metadata
// may have been lost or restored from a backup, and then the directories of that topic may be its only copy.
//
// No command depends on this list, so it needs no level. An older version leaves it out of its snapshots, and then fewer
// directories are deleted.
func (i *Image) WasDeleted(id ID) bool { return slices.Contains(i.deleted, id) }

// noteDeleted adds the ids that one command has deleted to an image made by edit.
func (i *Image) noteDeleted(ids []ID) {
	if len(ids) > 0 {
		i.deleted = slices.Concat(i.deleted[max(0, len(i.deleted)-keptDeletions):], ids)
	}
}
