// Package trial tests package streams/trial on Weir and on Apache Kafka: its oracle at full size, its permissions, and its speed.
package trial
