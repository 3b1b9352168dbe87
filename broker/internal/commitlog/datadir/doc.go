// Package datadir manages what belongs to a log directory as a whole, and not to one of its logs: the lock and the owner
// ([Claim]), the checkpoint files ([Checkpoint]), the reserve for a full disk ([Disk]), and deleted files ([Trash]).
package datadir
