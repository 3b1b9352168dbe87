# Shortcuts for daily work. The stages of CI are in .ci/run.
.DEFAULT_GOAL := help
GO ?= go

.PHONY: help build test short full race lint arch docs plant fuzz bench examples conformance ci ci-all

help: ## list the targets
	@grep -E '^[a-z]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 14

build: ## build bin/weir
	CGO_ENABLED=0 $(GO) build -trimpath -o bin/weir ./cmd/weir

test: ## every test, with Go alone
	$(GO) test ./...

short: ## the tests in their smallest sizes
	$(GO) test -short ./...

full: ## the tests in their full sizes
	TEST_FULL=1 $(GO) test ./...

race: ## the short tests under the race detector
	$(GO) test -race -short ./...

lint: ## golangci-lint with the repository's rules
	golangci-lint run ./...
	cd conformance && golangci-lint run ./...

arch: ## hold the tree to the house rules
	$(GO) test ./internal/arch

docs: ## render the reference pages from the code
	$(GO) run ./cmd/weir docs --dir docs
	$(GO) test ./connect/connectors/sql/internal/coerce -run Reference -rewrite
	$(GO) run ./connect/internal/keypage >docs/connect-keys.md
	$(GO) run ./cmd/weir/internal/servicepage >docs/service-settings.md
	$(GO) test ./connect/connectors/sql/internal/database -run TestReferencePage -rewrite
	$(GO) test ./docs -run TestCompatibilityPageIsCurrent -rewrite

plant: ## prove that crash tests and simulated clusters catch planted bugs
	./scripts/plant

fuzz: ## every fuzz target for five seconds
	./scripts/fuzz

bench: ## micro-benchmarks
	$(GO) test -run '^$$' -bench . ./broker/... ./statestore/... ./internal/...

examples: ## run the example on generated traffic, once
	$(GO) run ./examples/pv-uv -once

conformance: ## foreign clients and suites against the binary; KAFKA_LIBS adds Kafka's
	cd conformance && $(GO) test -count=1 ./...

ci: ## the gate that every change must pass
	./.ci/run

ci-all: ## every stage in full size
	./.ci/run --all
