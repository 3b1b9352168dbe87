package arch

import "slices"

// importTable lists every package in the repository, the packages of this module that it may import in addition to the
// base packages, and whether it is pure.
func importTable() map[string]Package {
	const b = "broker/internal/"
	return merge(
		map[string]Package{
			"internal/arch":                  {},
			"internal/env":                   {},
			"internal/config":                {},
			"internal/telemetry":             {},
			"internal/provider":              {},
			"internal/secure":                {},
			"internal/textfile":              {},
			"internal/compress":              {},
			"internal/telemetry/metric":      {},
			"internal/dlqheaders":            {Pure: true},
			"internal/acl":                   {Pure: true},
			"internal/acl/role":              {MayImport: []string{"internal/acl", "internal/delayformat", "internal/dlqheaders"}, Pure: true},
			"internal/rendezvous":            {Pure: true},
			"internal/member":                {},
			"internal/history":               {},
			"internal/delayformat":           {MayImport: []string{"internal/topicname"}, Pure: true},
			"internal/topicname":             {Pure: true},
			"internal/fastjson":              {},
			"internal/dirstatus":             {},
			"internal/unavailable":           {Pure: true},
			"internal/inspect":               {MayImport: []string{"internal/dirstatus", "internal/kafka"}},
			"internal/ops":                   {MayImport: []string{"internal/rest"}},
			"internal/login":                 {MayImport: []string{"internal/kafka", "internal/ops", "internal/rest"}},
			"internal/testcluster/logintest": {MayImport: []string{"internal/kafka", "internal/testcluster"}},
			"internal/rest":                  {},
			"internal/released":              {MayImport: []string{"broker", "statestore", "streams/..."}},
		},
		map[string]Package{
			"broker":                    {MayImport: []string{"internal/acl", "internal/dirstatus", "internal/ops", b + "..."}},
			"broker/logdir":             {MayImport: []string{b + "commitlog/...", b + "record", b + "producer", b + "machine/field", b + "txn", b + "metadata", b + "controller/raftstore"}},
			"broker/nullbroker":         {MayImport: []string{b + "record", b + "wire"}},
			b + "server":                {MayImport: []string{b + "api", b + "api/route", b + "auth", b + "auth/sasl", b + "quota", b + "wire"}},
			b + "wire":                  {},
			b + "api":                   {MayImport: []string{b + "api/..."}},
			b + "api/route":             {MayImport: []string{b + "commitlog", b + "metadata", b + "auth", b + "quota", b + "wire"}},
			b + "api/data":              {MayImport: apiImports()},
			b + "api/group":             {MayImport: apiImports()},
			b + "api/security":          {MayImport: append(apiImports(), "internal/acl", b+"auth/sasl")},
			b + "api/txn":               {MayImport: apiImports()},
			b + "api/admin":             {MayImport: append(apiImports(), b+"peer", "internal/dirstatus")},
			b + "api/peers":             {MayImport: append(apiImports(), b+"peer", b+"isr")},
			b + "fetchsession":          {Pure: true},
			b + "machine":               {Pure: true},
			b + "machine/field":         {Pure: true},
			b + "machine/machinetest":   {MayImport: []string{b + "machine"}},
			b + "group":                 {MayImport: []string{b + "machine", b + "machine/field", b + "metadata"}, Pure: true},
			b + "txn":                   {MayImport: []string{b + "machine", b + "machine/field", b + "metadata"}, Pure: true},
			b + "coordinator":           {MayImport: []string{b + "machine", b + "record"}},
			b + "producer":              {MayImport: []string{b + "record"}, Pure: true},
			b + "partition":             {MayImport: []string{b + "producer", b + "machine", b + "commitlog", b + "record", b + "isr", b + "metadata"}},
			b + "commitlog":             {MayImport: []string{b + "commitlog/...", b + "record"}},
			b + "commitlog/aborted":     {MayImport: []string{b + "commitlog/layout", b + "commitlog/segment"}},
			b + "commitlog/claim":       {MayImport: []string{b + "commitlog/layout", b + "commitlog/checkpoint"}},
			b + "commitlog/cleaner":     {MayImport: []string{b + "commitlog/layout", b + "record"}, Pure: true},
			b + "commitlog/compaction":  {MayImport: []string{b + "commitlog/cleaner", b + "commitlog/layout", b + "commitlog/segment", b + "record"}},
			b + "commitlog/epochs":      {MayImport: []string{b + "commitlog/layout"}},
			b + "commitlog/checkpoint":  {MayImport: []string{b + "commitlog/layout"}},
			b + "commitlog/layout":      {Pure: true},
			b + "commitlog/groupcommit": {},
			b + "commitlog/purged":      {},
			b + "commitlog/recovery":    {MayImport: []string{b + "commitlog/epochs", b + "commitlog/layout", b + "commitlog/segment", b + "record"}},
			b + "commitlog/scrub":       {MayImport: []string{b + "commitlog/segment", b + "record"}},
			b + "commitlog/search":      {MayImport: []string{b + "commitlog/segment", b + "record"}},
			b + "commitlog/segment":     {MayImport: []string{b + "commitlog/layout", b + "record"}},
			b + "commitlog/space":       {MayImport: []string{b + "commitlog/layout"}},
			b + "commitlog/stray":       {MayImport: []string{b + "commitlog/layout", b + "commitlog/segment"}},
			b + "commitlog/trash":       {MayImport: []string{b + "commitlog/layout"}},
			b + "record":                {MayImport: []string{"internal/compress"}, Pure: true},
			b + "metadata":              {MayImport: []string{"internal/acl"}, Pure: true},
			b + "controller":            {MayImport: []string{b + "metadata", b + "commitlog", b + "controller/...", b + "peer"}},
			b + "controller/raftstore":  {MayImport: []string{b + "metadata", b + "commitlog", b + "record"}},
			b + "controller/raftnode":   {MayImport: []string{b + "peer"}},
			b + "controller/liveness":   {MayImport: []string{b + "metadata"}},
			b + "peer":                  {MayImport: []string{b + "metadata", b + "isr", b + "wire"}},
			b + "keys":                  {MayImport: []string{b + "auth/saslconfig", b + "quota", b + "tlsconfig", "internal/acl"}},
			b + "meters":                {MayImport: []string{b + "api/route", b + "commitlog", b + "partition", b + "server"}},
			b + "topicconfig":           {MayImport: []string{b + "commitlog", b + "partition", b + "record"}},
			b + "tlsconfig":             {},
			b + "bootstrap":             {MayImport: []string{b + "peer"}},
			b + "replicafetcher":        {MayImport: []string{b + "commitlog", b + "partition", b + "peer"}},
			b + "auth/sasl":             {MayImport: []string{b + "auth/jwks", b + "metadata"}},
			b + "auth/jwks":             {},
			b + "auth/saslconfig":       {MayImport: []string{b + "auth/jwks", b + "auth/sasl"}},
			b + "isr":                   {MayImport: []string{b + "metadata"}, Pure: true},
			b + "replicamanager":        {MayImport: []string{b + "controller", b + "coordinator", b + "group", b + "txn", b + "machine", b + "metadata", b + "partition", b + "producer", b + "commitlog/...", b + "record"}},
			b + "auth":                  {MayImport: []string{"internal/acl", b + "metadata"}},
			b + "auth/authorizer":       {MayImport: []string{"internal/acl", b + "auth"}},
			b + "quota":                 {MayImport: []string{b + "auth", b + "metadata"}},
		},
		map[string]Package{
			"streams":                           {MayImport: []string{"internal/topology", "streams/internal/...", "streams/processor", "streams/serde", "statestore", "statestore/pebble"}},
			"streams/internal/storedb":          {MayImport: []string{"statestore"}, Pure: true},
			"streams/internal/writebuffer":      {MayImport: []string{"statestore"}},
			"streams/internal/app":              {MayImport: []string{"streams/internal/upgrade", "internal/kafka", "streams/internal/writebuffer", "streams/internal/assign", "streams/internal/client", "streams/internal/graph", "streams/internal/runtime", "streams/internal/runtime/task", "streams/processor", "statestore", "statestore/leveldb", "statestore/pebble"}},
			"streams/internal/build":            {MayImport: []string{"internal/topology", "streams/internal/graph", "streams/internal/op", "streams/internal/window", "streams/internal/wiring", "streams/serde"}},
			"streams/internal/op":               {MayImport: []string{"internal/schemaformat", "streams/processor", "streams/serde", "statestore"}},
			"streams/internal/joins":            {MayImport: []string{"streams/internal/op", "streams/processor", "streams/serde", "statestore"}},
			"streams/internal/window":           {MayImport: []string{"streams/internal/graph", "streams/internal/op"}},
			"streams/internal/wiring":           {MayImport: []string{"streams/internal/graph", "streams/internal/op", "streams/processor", "streams/serde"}},
			"streams/internal/graph":            {MayImport: []string{"internal/topicname", "internal/topology"}, Pure: true},
			"streams/internal/upgrade":          {MayImport: []string{"internal/kafka", "internal/topology", "internal/topology/saved", "streams/internal/graph", "streams/internal/runtime"}},
			"internal/topology":                 {Pure: true},
			"internal/topology/saved":           {MayImport: []string{"internal/kafka", "internal/topology"}},
			"streams/internal/assign":           {MayImport: []string{"streams/processor"}, Pure: true},
			"streams/internal/runtime":          {MayImport: []string{"internal/unavailable", "streams/internal/assign", "streams/internal/graph", "streams/internal/runtime/barrier", "streams/internal/runtime/task", "streams/processor", "statestore"}},
			"streams/internal/runtime/barrier":  {MayImport: []string{"streams/internal/runtime/task"}},
			"streams/internal/runtime/task":     {MayImport: []string{"internal/schemaformat", "internal/unavailable", "streams/internal/storedb", "internal/dlqheaders", "internal/delayformat", "streams/internal/graph", "streams/processor", "statestore"}, Pure: true},
			"streams/internal/runtime/tasktest": {MayImport: []string{"streams/internal/graph", "streams/processor", "statestore"}},
			"streams/internal/client":           {MayImport: []string{"internal/kafka", "streams/internal/assign", "streams/internal/runtime"}},
			"streams/processor":                 {MayImport: []string{"statestore"}, Pure: true},
			"streams/serde":                     {MayImport: []string{"internal/fastjson", "internal/unavailable"}, Pure: true},
			"streams/query":                     {MayImport: []string{"streams/internal/op", "streams/processor", "streams/serde", "statestore"}},
			"streams/streamstest":               {MayImport: []string{"streams", "streams/...", "statestore", "statestore/leveldb"}},
			"streams/goka":                      {MayImport: []string{"streams/...", "statestore", "statestore/leveldb"}},
			"statestore":                        {},
			"statestore/pebble":                 {MayImport: []string{"statestore"}},
			"statestore/leveldb":                {MayImport: []string{"statestore"}},
			"statestore/storetest":              {MayImport: []string{"statestore"}},
		},
		map[string]Package{
			"connect/connectors/sql/internal/changeevent": {MayImport: []string{
				"connect/plugin", "connect/connectors/sql/internal/database", "internal/connectjson", "internal/retype",
			}},
			"connect/internal/sinkstate": {},

			"connect/connectors/sql":                   {MayImport: []string{"connect/plugin", "connect/connectors/sql/..."}},
			"connect/connectors/sql/internal/coerce":   {MayImport: []string{"connect/plugin"}, Pure: true},
			"connect/connectors/sql/internal/database": {MayImport: []string{"connect/plugin", "internal/env", "internal/kafka"}},
			"connect/connectors/sql/internal/sink":     {MayImport: []string{"internal/toast", "connect/plugin", "connect/internal/sinkstate", "connect/connectors/sql/internal/..."}},
			"connect/connectors/sql/internal/decode":   {MayImport: []string{"connect/plugin", "connect/connectors/sql/internal/database"}},
			"connect/connectors/sql/internal/source": {MayImport: []string{
				"connect/plugin", "connect/connectors/sql/internal/database", "connect/connectors/sql/internal/decode",
			}},

			"connect/connectors/postgres":        {MayImport: []string{"connect/plugin", "connect/connectors/internal/...", "connect/connectors/postgres/..."}},
			"connect/connectors/postgres/change": {MayImport: []string{"connect/plugin", "internal/connectjson"}, Pure: true},
			"connect/connectors/postgres/wal":    {},

			"connect/connectors/internal/debezium":        {MayImport: []string{"connect/plugin"}},
			"connect/connectors/internal/signaltopic":     {MayImport: []string{"connect/plugin", "connect/connectors/internal/debezium", "internal/kafka"}},
			"connect/connectors/postgres/internal/client": {},
			"connect/connectors/postgres/internal/config": {MayImport: []string{
				"internal/toast",
				"connect/plugin", "connect/connectors/internal/debezium", "connect/connectors/postgres/change", "connect/connectors/postgres/internal/client",
			}},
			"connect/connectors/postgres/internal/catalog": {MayImport: []string{
				"connect/connectors/postgres/change", "connect/connectors/postgres/internal/client", "connect/connectors/postgres/internal/config",
				"connect/connectors/postgres/internal/continuity",
			}},
			"connect/connectors/postgres/internal/continuity": {Pure: true},
			"connect/connectors/postgres/internal/doctor": {MayImport: []string{
				"connect/plugin", "connect/connectors/internal/...", "connect/connectors/postgres/change", "connect/connectors/postgres/internal/...",
			}},
		},
		map[string]Package{
			"connect":                    {MayImport: []string{"internal/login", "internal/provider", "connect/...", "internal/ops"}},
			"connect/plugin":             {MayImport: []string{"schema/data"}},
			"connect/plugin/plugintest":  {MayImport: []string{"connect/plugin", "connect/convert"}},
			"connect/convert":            {MayImport: []string{"internal/connectjson", "connect/plugin"}},
			"connect/transform":          {MayImport: []string{"connect/plugin", "connect/convert"}},
			"connect/connectors":         {MayImport: []string{"connect/plugin", "connect/connectors/..."}},
			"connect/connectors/datagen": {MayImport: []string{"connect/plugin"}},
			"connect/connectors/file":    {MayImport: []string{"connect/plugin", "connect/convert"}},
			"connect/internal/catalog":   {MayImport: []string{"connect/plugin", "connect/convert", "connect/transform", "connect/internal/client"}},
			"connect/internal/client":    {MayImport: []string{"connect/plugin"}},
			"connect/internal/keypage":   {MayImport: []string{"connect/plugin", "connect/connectors", "connect/internal/..."}},
			"connect/internal/rest":      {MayImport: []string{"internal/login", "connect/plugin", "connect/internal/catalog", "connect/internal/state", "connect/internal/worker", "internal/rest"}},
			"connect/internal/sourcetxn": {MayImport: []string{"connect/plugin"}, Pure: true},
			"connect/internal/state":     {MayImport: []string{"connect/plugin"}},
			"connect/internal/task":      {MayImport: []string{"connect/plugin", "connect/convert", "connect/internal/catalog", "connect/internal/sourcetxn", "internal/kafka", "internal/schemaformat", "internal/unavailable"}},
			"connect/internal/worker":    {MayImport: []string{"internal/login", "internal/provider", "connect/plugin", "connect/internal/...", "internal/rendezvous", "internal/kafka", "internal/member", "internal/rest"}},
			"internal/kafka":             {MayImport: []string{"internal/oauthtoken", "internal/dlqheaders", "internal/topicname"}},
			"internal/testcluster":       {MayImport: []string{"broker", "internal/testkit"}},
			"internal/testkit":           {},
			"consumer":                   {MayImport: []string{"internal/unavailable", "consumer/internal/flow", "delay", "internal/delayformat", "internal/kafka", "internal/topicname"}},
			"consumer/internal/flow":     {Pure: true},
		},
		map[string]Package{
			"delay":                   {MayImport: []string{"internal/delayformat"}},
			"delay/internal/timeline": {MayImport: []string{"internal/delayformat", "statestore"}, Pure: true},
			"delay/internal/owner":    {MayImport: []string{"delay/internal/timeline", "internal/delayformat", "internal/kafka", "statestore"}},
			"delay/service":           {MayImport: []string{"internal/topicname", "internal/login", "delay/internal/...", "internal/rendezvous", "internal/delayformat", "internal/delaytopics", "internal/kafka", "internal/member", "internal/ops", "statestore", "statestore/pebble", "internal/rest"}},
			"internal/delaytopics":    {MayImport: []string{"internal/delayformat", "internal/kafka"}},
			"examples/delay-queue":    {MayImport: []string{"delay", "delay/service", "internal/testcluster"}},
		},
		map[string]Package{
			"deadletter":                  {MayImport: []string{"internal/login", "internal/topicname", "deadletter/internal/...", "internal/kafka", "internal/ops", "internal/schemajson"}},
			"deadletter/internal/service": {MayImport: []string{"internal/login", "deadletter/internal/index", "internal/kafka", "internal/rest", "internal/schemajson", "internal/unavailable"}},
			"deadletter/internal/index":   {MayImport: []string{"internal/dlqheaders"}, Pure: true},
			"deadletter/internal/rest":    {MayImport: []string{"internal/login", "deadletter/internal/service", "deadletter/internal/index", "internal/rest"}},
			"examples/dlq":                {MayImport: []string{"consumer", "deadletter", "internal/testcluster"}},
		},
		map[string]Package{
			"bench":                       {MayImport: []string{"bench/...", "internal/benchclient", "streams", "streams/serde"}},
			"bench/idle":                  {MayImport: []string{"bench/process", "consumer"}},
			"bench/carry":                 {MayImport: []string{"bench/process", "internal/rest"}},
			"bench/internal/page":         {Pure: true},
			"internal/benchclient":        {},
			"bench/internal/brokerconfig": {MayImport: []string{"internal/benchclient"}},
			"bench/disk":                  {},
			"bench/drop":                  {},
			"bench/process":               {},
			"examples/consumer":           {MayImport: []string{"consumer"}},
			"examples/connector":          {MayImport: []string{"connect", "connect/convert", "connect/plugin"}},
			"examples/goka":               {MayImport: []string{"internal/testcluster", "broker", "streams/...", "statestore/..."}},
			"examples/outbox":             {MayImport: []string{"internal/testcluster", "connect"}},
			"examples/pv-uv":              {MayImport: []string{"internal/testcluster", "broker", "streams/...", "statestore/..."}},
			"weirtest":                    {MayImport: []string{"connect", "connect/plugin", "delay", "delay/service", "internal/testcluster", "registry/registrytest"}},
			"examples/orders":             {MayImport: []string{"broker", "connect", "schema/data", "schema/rows", "streams", "streams/serde"}},
			"examples/wordcount":          {MayImport: []string{"broker", "streams", "streams/serde"}},
			"docs":                        {},
		},
		avroPackages(),
		jsonSchemaPackages(),
		rowPackages(),
		commandPackages(),
		protobufPackages(),
		registryAPIPackages(),
		registryPackages(),
		schemaClientPackages(),
	)
}

// commandPackages returns the import table entries of the weir binary.
func commandPackages() map[string]Package {
	const c = "cmd/weir/internal/"
	return map[string]Package{
		"cmd/weir":         {MayImport: []string{c + "...", "broker"}},
		c + "acl":          {MayImport: []string{c + "cli", "internal/acl", "internal/acl/role"}},
		c + "alerts":       {MayImport: []string{c + "cli"}},
		c + "bench":        {MayImport: []string{"bench", "bench/process", "broker/nullbroker", c + "cli", "internal/benchclient"}},
		c + "cli":          {MayImport: []string{"internal/kafka", "internal/rest", "internal/inspect"}},
		c + "cluster":      {MayImport: []string{c + "cli", c + "localcluster", "internal/inspect"}},
		c + "connect":      {MayImport: []string{"internal/login", c + "cli", "connect", "internal/rest"}},
		c + "delay":        {MayImport: []string{"internal/login", c + "cli", "delay/service", "internal/delayformat", "internal/delaytopics", "internal/kafka", "internal/rest"}},
		c + "dlq":          {MayImport: []string{"internal/login", c + "cli", "deadletter", "internal/dlqheaders", "internal/rest"}},
		c + "group":        {MayImport: []string{c + "cli", "internal/inspect", "internal/kafka"}},
		c + "localcluster": {},
		c + "log":          {MayImport: []string{"broker/logdir", c + "cli"}},
		c + "pages":        {MayImport: []string{"broker", c + "cli"}},
		c + "records":      {MayImport: []string{c + "cli", "streams/serde", "internal/inspect", "internal/schemaclient", "internal/schemajson"}},
		c + "server": {MayImport: []string{
			"broker", c + "cli", c + "connect", c + "delay", c + "dlq", c + "registry", "internal/kafka", "internal/login", "internal/provider",
		}},
		c + "servicepage": {MayImport: []string{c + "cli", c + "delay", c + "dlq"}},
		c + "streams":     {MayImport: []string{c + "cli", "internal/topology", "internal/topology/saved", "internal/inspect", "internal/kafka"}},
		c + "topic":       {MayImport: []string{c + "cli", "internal/inspect"}},
		c + "quota":       {MayImport: []string{c + "cli"}},
		c + "user":        {MayImport: []string{c + "cli"}},
		c + "txn":         {MayImport: []string{c + "cli", "internal/inspect"}},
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
			entry.MayImport = slices.Clip(entry.MayImport)
			all[path] = entry
		}
	}
	return all
}
