package arch

import "slices"

// importTable lists every package in the repository, the packages of this module that it may import in addition to the
// base packages, and whether it is pure.
func importTable() map[string]Package {
	const b = "broker/internal/"
	return merge(
		map[string]Package{
			"internal/arch":             {},
			"internal/env":              {},
			"internal/config":           {},
			"internal/telemetry":        {},
			"internal/textfile":         {},
			"internal/compress":         {},
			"internal/telemetry/metric": {},
			"internal/dlqheaders":       {Pure: true},
			"internal/rendezvous":       {Pure: true},
			"internal/member":           {},
			"internal/history":          {},
			"internal/delayformat":      {May: []string{"internal/topicname"}, Pure: true},
			"internal/topicname":        {Pure: true},
			"internal/dirstatus":        {},
			"internal/inspect":          {May: []string{"internal/dirstatus", "internal/kafka"}},
			"internal/ops":              {May: []string{"internal/rest"}},
			"internal/rest":             {},
			"internal/released":         {May: []string{"broker", "statestore", "streams/..."}},
		},
		map[string]Package{
			"broker":                    {May: []string{"internal/dirstatus", "internal/ops", b + "..."}},
			"broker/logdir":             {May: []string{b + "commitlog/...", b + "record", b + "producer", b + "machine/field", b + "txn", b + "metadata"}},
			"broker/nullbroker":         {May: []string{b + "record", b + "wire"}},
			b + "server":                {May: []string{b + "api", b + "api/route", b + "auth", b + "quota", b + "wire"}},
			b + "wire":                  {},
			b + "api":                   {May: []string{b + "api/..."}},
			b + "api/route":             {May: []string{b + "commitlog", b + "metadata", b + "auth", b + "quota", b + "wire"}},
			b + "api/data":              {May: apiImports()},
			b + "api/group":             {May: apiImports()},
			b + "api/txn":               {May: apiImports()},
			b + "api/admin":             {May: append(apiImports(), b+"peer", "internal/dirstatus")},
			b + "api/peers":             {May: append(apiImports(), b+"peer", b+"isr")},
			b + "fetchsession":          {Pure: true},
			b + "machine":               {Pure: true},
			b + "machine/field":         {Pure: true},
			b + "machine/machinetest":   {May: []string{b + "machine"}},
			b + "group":                 {May: []string{b + "machine", b + "machine/field", b + "metadata"}, Pure: true},
			b + "txn":                   {May: []string{b + "machine", b + "machine/field", b + "metadata"}, Pure: true},
			b + "coordinator":           {May: []string{b + "machine", b + "record"}},
			b + "producer":              {May: []string{b + "record"}, Pure: true},
			b + "partition":             {May: []string{b + "producer", b + "machine", b + "commitlog", b + "record", b + "isr", b + "metadata"}},
			b + "commitlog":             {May: []string{b + "commitlog/...", b + "record"}},
			b + "commitlog/aborted":     {May: []string{b + "commitlog/layout", b + "commitlog/segment"}},
			b + "commitlog/claim":       {May: []string{b + "commitlog/layout", b + "commitlog/checkpoint"}},
			b + "commitlog/cleaner":     {May: []string{b + "commitlog/layout", b + "record"}, Pure: true},
			b + "commitlog/compaction":  {May: []string{b + "commitlog/cleaner", b + "commitlog/layout", b + "commitlog/segment", b + "record"}},
			b + "commitlog/epochs":      {May: []string{b + "commitlog/layout"}},
			b + "commitlog/checkpoint":  {May: []string{b + "commitlog/layout"}},
			b + "commitlog/layout":      {Pure: true},
			b + "commitlog/groupcommit": {},
			b + "commitlog/purged":      {},
			b + "commitlog/recovery":    {May: []string{b + "commitlog/epochs", b + "commitlog/layout", b + "commitlog/segment", b + "record"}},
			b + "commitlog/scrub":       {May: []string{b + "commitlog/segment", b + "record"}},
			b + "commitlog/search":      {May: []string{b + "commitlog/segment", b + "record"}},
			b + "commitlog/segment":     {May: []string{b + "commitlog/layout", b + "record"}},
			b + "commitlog/space":       {May: []string{b + "commitlog/layout"}},
			b + "commitlog/stray":       {May: []string{b + "commitlog/layout", b + "commitlog/segment"}},
			b + "commitlog/trash":       {May: []string{b + "commitlog/layout"}},
			b + "record":                {May: []string{"internal/compress"}, Pure: true},
			b + "metadata":              {Pure: true},
			b + "controller":            {May: []string{b + "metadata", b + "commitlog", b + "controller/...", b + "peer"}},
			b + "controller/raftstore":  {May: []string{b + "metadata", b + "commitlog", b + "record"}},
			b + "controller/raftnode":   {May: []string{b + "peer"}},
			b + "controller/liveness":   {May: []string{b + "metadata"}},
			b + "peer":                  {May: []string{b + "metadata", b + "isr", b + "wire"}},
			b + "bootstrap":             {May: []string{b + "peer"}},
			b + "replicafetcher":        {May: []string{b + "commitlog", b + "partition", b + "peer"}},
			b + "isr":                   {May: []string{b + "metadata"}, Pure: true},
			b + "replicamanager":        {May: []string{b + "controller", b + "coordinator", b + "group", b + "txn", b + "machine", b + "metadata", b + "partition", b + "producer", b + "commitlog/...", b + "record"}},
			b + "auth":                  {May: []string{b + "metadata"}},
			b + "quota":                 {May: []string{b + "metadata"}},
		},
		map[string]Package{
			"streams":                           {May: []string{"internal/topology", "streams/internal/...", "streams/processor", "streams/serde", "statestore", "statestore/pebble"}},
			"streams/internal/storedb":          {May: []string{"statestore"}, Pure: true},
			"streams/internal/writebuffer":      {May: []string{"statestore"}},
			"streams/internal/app":              {May: []string{"streams/internal/upgrade", "internal/kafka", "streams/internal/writebuffer", "streams/internal/assign", "streams/internal/client", "streams/internal/graph", "streams/internal/runtime", "streams/internal/runtime/task", "streams/processor", "statestore", "statestore/leveldb", "statestore/pebble"}},
			"streams/internal/build":            {May: []string{"internal/topology", "streams/internal/graph", "streams/internal/op", "streams/internal/window", "streams/internal/wiring", "streams/serde"}},
			"streams/internal/op":               {May: []string{"streams/processor", "streams/serde", "statestore"}},
			"streams/internal/joins":            {May: []string{"streams/internal/op", "streams/processor", "streams/serde", "statestore"}},
			"streams/internal/window":           {May: []string{"streams/internal/graph", "streams/internal/op"}},
			"streams/internal/wiring":           {May: []string{"streams/internal/graph", "streams/internal/op", "streams/processor", "streams/serde"}},
			"streams/internal/graph":            {May: []string{"internal/topicname", "internal/topology"}, Pure: true},
			"streams/internal/upgrade":          {May: []string{"internal/kafka", "internal/topology", "internal/topology/saved", "streams/internal/graph", "streams/internal/runtime"}},
			"internal/topology":                 {Pure: true},
			"internal/topology/saved":           {May: []string{"internal/kafka", "internal/topology"}},
			"streams/internal/assign":           {May: []string{"streams/processor"}, Pure: true},
			"streams/internal/runtime":          {May: []string{"streams/internal/assign", "streams/internal/graph", "streams/internal/runtime/task", "streams/processor", "statestore"}},
			"streams/internal/runtime/task":     {May: []string{"streams/internal/storedb", "internal/dlqheaders", "internal/delayformat", "streams/internal/graph", "streams/processor", "statestore"}, Pure: true},
			"streams/internal/runtime/tasktest": {May: []string{"streams/internal/graph", "streams/processor", "statestore"}},
			"streams/internal/client":           {May: []string{"internal/kafka", "streams/internal/assign", "streams/internal/runtime"}},
			"streams/processor":                 {May: []string{"statestore"}, Pure: true},
			"streams/serde":                     {Pure: true},
			"streams/query":                     {May: []string{"streams/internal/op", "streams/processor", "streams/serde", "statestore"}},
			"streams/streamstest":               {May: []string{"streams", "streams/...", "statestore", "statestore/leveldb"}},
			"streams/goka":                      {May: []string{"streams/...", "statestore", "statestore/leveldb"}},
			"statestore":                        {},
			"statestore/pebble":                 {May: []string{"statestore"}},
			"statestore/leveldb":                {May: []string{"statestore"}},
			"statestore/storetest":              {May: []string{"statestore"}},
		},
		map[string]Package{
			"connect/connectors/sql/internal/changeevent": {May: []string{"connect/plugin", "connect/connectors/sql/internal/database"}},
			"connect/internal/sinkstate":                  {},

			"connect/connectors/sql":                   {May: []string{"connect/plugin", "connect/connectors/sql/..."}},
			"connect/connectors/sql/internal/coerce":   {May: []string{"connect/plugin"}, Pure: true},
			"connect/connectors/sql/internal/database": {May: []string{"connect/plugin", "internal/env", "internal/kafka"}},
			"connect/connectors/sql/internal/sink":     {May: []string{"connect/plugin", "connect/internal/sinkstate", "connect/connectors/sql/internal/..."}},
			"connect/connectors/sql/internal/decode":   {May: []string{"connect/plugin", "connect/connectors/sql/internal/database"}},
			"connect/connectors/sql/internal/source": {May: []string{
				"connect/plugin", "connect/connectors/sql/internal/database", "connect/connectors/sql/internal/decode",
			}},

			"connect/connectors/postgres":        {May: []string{"connect/plugin", "connect/connectors/internal/debezium", "connect/connectors/postgres/..."}},
			"connect/connectors/postgres/change": {May: []string{"connect/plugin"}, Pure: true},
			"connect/connectors/postgres/wal":    {},

			"connect/connectors/internal/debezium":        {May: []string{"connect/plugin", "internal/kafka"}},
			"connect/connectors/postgres/internal/client": {},
			"connect/connectors/postgres/internal/config": {May: []string{
				"connect/plugin", "connect/connectors/internal/debezium", "connect/connectors/postgres/change", "connect/connectors/postgres/internal/client",
			}},
			"connect/connectors/postgres/internal/catalog": {May: []string{
				"connect/connectors/postgres/change", "connect/connectors/postgres/internal/client", "connect/connectors/postgres/internal/config",
				"connect/connectors/postgres/internal/continuity",
			}},
			"connect/connectors/postgres/internal/continuity": {Pure: true},
			"connect/connectors/postgres/internal/doctor": {May: []string{
				"connect/plugin", "connect/connectors/internal/debezium", "connect/connectors/postgres/change", "connect/connectors/postgres/internal/...",
			}},
		},
		map[string]Package{
			"connect":                    {May: []string{"connect/...", "internal/ops"}},
			"connect/plugin":             {},
			"connect/plugin/plugintest":  {May: []string{"connect/plugin", "connect/convert"}},
			"connect/convert":            {May: []string{"connect/plugin"}},
			"connect/transform":          {May: []string{"connect/plugin", "connect/convert"}},
			"connect/connectors":         {May: []string{"connect/plugin", "connect/connectors/..."}},
			"connect/connectors/datagen": {May: []string{"connect/plugin"}},
			"connect/connectors/file":    {May: []string{"connect/plugin", "connect/convert"}},
			"connect/internal/catalog":   {May: []string{"connect/plugin", "connect/convert", "connect/transform", "connect/internal/client"}},
			"connect/internal/client":    {May: []string{"connect/plugin"}},
			"connect/internal/keypage":   {May: []string{"connect/plugin", "connect/connectors", "connect/internal/..."}},
			"connect/internal/provider":  {},
			"connect/internal/rest":      {May: []string{"connect/plugin", "connect/internal/catalog", "connect/internal/state", "connect/internal/worker", "internal/rest"}},
			"connect/internal/sourcetxn": {May: []string{"connect/plugin"}, Pure: true},
			"connect/internal/state":     {May: []string{"connect/plugin"}},
			"connect/internal/task":      {May: []string{"connect/plugin", "connect/convert", "connect/internal/catalog", "connect/internal/sourcetxn", "internal/kafka"}},
			"connect/internal/worker":    {May: []string{"connect/plugin", "connect/internal/...", "internal/rendezvous", "internal/kafka", "internal/member", "internal/rest"}},
			"internal/kafka":             {May: []string{"internal/dlqheaders", "internal/topicname"}},
			"internal/testcluster":       {May: []string{"broker", "internal/testkit"}},
			"internal/testkit":           {},
			"consumer":                   {May: []string{"consumer/internal/flow", "delay", "internal/delayformat", "internal/kafka", "internal/topicname"}},
			"consumer/internal/flow":     {Pure: true},
		},
		map[string]Package{
			"delay":                   {May: []string{"internal/delayformat"}},
			"delay/internal/timeline": {May: []string{"internal/delayformat", "statestore"}, Pure: true},
			"delay/internal/owner":    {May: []string{"delay/internal/timeline", "internal/delayformat", "internal/kafka", "statestore"}},
			"delay/service":           {May: []string{"delay/internal/...", "internal/rendezvous", "internal/delayformat", "internal/delaytopics", "internal/kafka", "internal/member", "internal/ops", "statestore", "statestore/pebble", "internal/rest"}},
			"internal/delaytopics":    {May: []string{"internal/delayformat", "internal/kafka"}},
			"examples/delay-queue":    {May: []string{"delay", "delay/service", "internal/testcluster"}},
		},
		map[string]Package{
			"deadletter":                  {May: []string{"deadletter/internal/...", "internal/kafka", "internal/ops"}},
			"deadletter/internal/service": {May: []string{"deadletter/internal/index", "internal/kafka", "internal/rest"}},
			"deadletter/internal/index":   {May: []string{"internal/dlqheaders"}, Pure: true},
			"deadletter/internal/rest":    {May: []string{"deadletter/internal/service", "deadletter/internal/index", "internal/rest"}},
			"examples/dlq":                {May: []string{"consumer", "deadletter", "internal/testcluster"}},
		},
		map[string]Package{
			"bench":               {May: []string{"bench/...", "streams", "streams/serde"}},
			"bench/idle":          {May: []string{"bench/process", "consumer"}},
			"bench/carry":         {May: []string{"bench/process", "internal/rest"}},
			"bench/internal/page": {Pure: true},
			"bench/disk":          {},
			"bench/drop":          {},
			"bench/process":       {},
			"examples/consumer":   {May: []string{"consumer"}},
			"examples/connector":  {May: []string{"connect", "connect/convert", "connect/plugin"}},
			"examples/goka":       {May: []string{"internal/testcluster", "broker", "streams/...", "statestore/..."}},
			"examples/outbox":     {May: []string{"internal/testcluster", "connect"}},
			"examples/pv-uv":      {May: []string{"internal/testcluster", "broker", "streams/...", "statestore/..."}},
			"examples/wordcount":  {May: []string{"broker", "streams", "streams/serde"}},
			"docs":                {},
		},
		commandPackages(),
	)
}

// commandPackages returns the import table entries of the weir binary.
func commandPackages() map[string]Package {
	const c = "cmd/weir/internal/"
	return map[string]Package{
		"cmd/weir":         {May: []string{c + "...", "broker"}},
		c + "alerts":       {May: []string{c + "cli"}},
		c + "bench":        {May: []string{"bench", "bench/process", "broker/nullbroker", c + "cli"}},
		c + "cli":          {May: []string{"internal/kafka", "internal/rest", "internal/inspect"}},
		c + "cluster":      {May: []string{c + "cli", c + "localcluster", "internal/inspect"}},
		c + "connect":      {May: []string{c + "cli", "connect", "internal/rest"}},
		c + "delay":        {May: []string{c + "cli", "delay/service", "internal/delayformat", "internal/delaytopics", "internal/kafka", "internal/rest"}},
		c + "dlq":          {May: []string{c + "cli", "deadletter", "internal/dlqheaders", "internal/rest"}},
		c + "group":        {May: []string{c + "cli", "internal/inspect"}},
		c + "localcluster": {},
		c + "log":          {May: []string{"broker/logdir", c + "cli"}},
		c + "pages":        {May: []string{"broker", c + "cli"}},
		c + "records":      {May: []string{c + "cli", "streams/serde", "internal/inspect"}},
		c + "server":       {May: []string{"broker", c + "cli", c + "connect", c + "delay", c + "dlq", "internal/inspect"}},
		c + "servicepage":  {May: []string{c + "cli", c + "delay", c + "dlq"}},
		c + "streams":      {May: []string{c + "cli", "internal/topology", "internal/topology/saved", "internal/inspect"}},
		c + "topic":        {May: []string{c + "cli", "internal/inspect"}},
		c + "txn":          {May: []string{c + "cli", "internal/inspect"}},
	}
}

// apiImports returns the packages that an API handler may import.
func apiImports() []string {
	const b = "broker/internal/"
	paths := []string{"api/route", "coordinator", "group", "txn", "partition", "metadata", "fetchsession", "record", "wire"}
	for i := range paths {
		paths[i] = b + paths[i]
	}
	return paths
}

func merge(tables ...map[string]Package) map[string]Package {
	all := map[string]Package{}
	for _, table := range tables {
		for path, entry := range table {
			entry.May = slices.Clip(entry.May)
			all[path] = entry
		}
	}
	return all
}
