package kafka

import "github.com/weirstream/weir/internal/env"

// Backoff is the retry schedule of the clients. It is defined in env because the broker uses it too.
type Backoff = env.Backoff
