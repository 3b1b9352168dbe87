package graph

import "github.com/weirstream/weir/internal/kafka/topicname"

// CheckName returns an error if name is not a valid topic name. The names of operators, stores and applications follow
// the same rule, because they become part of internal topic names.
func CheckName(name string) error { return topicname.Check(name) }
