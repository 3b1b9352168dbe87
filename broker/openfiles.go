package broker

// fileBudget divides the process's file descriptors among the components of a node. The remainder is left for files
// opened outside the log file pool, and for the program that embeds the node.
type fileBudget struct {
	logs        int // 0 uses the log directory's default
	connections int // 0 is unlimited
}

// newFileBudget divides limit so that client connections can never prevent a log from opening its files. A limit of 0
// means that the limit is unknown.
func newFileBudget(limit int) fileBudget {
	const pool, reserve = 2048, 4096
	logs := min(pool, limit/4)
	return fileBudget{logs: logs, connections: limit - logs - min(reserve, limit/4)}
}

// maxConnections returns the configured limit (0 is unlimited), capped at the connection budget.
func (b fileBudget) maxConnections(configured int) int {
	if b.connections == 0 || configured > 0 && configured <= b.connections {
		return configured
	}
	return b.connections
}
