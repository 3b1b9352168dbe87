package metadata

import "slices"

// maxDeletedIDs is how many deleted topic ids an image remembers, in addition to those of the last command.
const maxDeletedIDs = 10_000

// WasDeleted reports whether the image has a record that a topic id was deleted. An unknown id proves nothing: the
// metadata may have been lost or restored from a backup, and the topic's directories may then be its only copy.
//
// No command depends on this list, so it needs no level. An older version leaves it out of its snapshots, and then fewer
// directories are deleted.
func (i *Image) WasDeleted(id ID) bool { return slices.Contains(i.deleted, id) }

// recordDeleted adds the ids deleted by one command to an image returned by edit.
func (i *Image) recordDeleted(ids []ID) {
	if len(ids) > 0 {
		i.deleted = slices.Concat(i.deleted[max(0, len(i.deleted)-maxDeletedIDs):], ids)
	}
}
