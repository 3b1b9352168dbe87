create schema if not exists outbox_example;
create table if not exists outbox_example.orders (
	id     bigint generated always as identity primary key,
	item   text not null,
	status text not null
);
-- These are the columns that the EventRouter transform expects. The id must increase: events that
-- predate the connector are read in id order.
create table if not exists outbox_example.outbox (
	id            bigint generated always as identity primary key,
	aggregatetype text not null, -- names the topic
	aggregateid   text not null, -- the record key
	type          text not null,
	payload       jsonb not null
);
-- The events that the warehouse has processed, and the offsets that it resumes from.
create table if not exists outbox_example.heard (
	n        bigint generated always as identity primary key,
	order_id bigint not null,
	status   text not null
);
create table if not exists outbox_example.positions (
	partition int primary key,
	next      bigint not null
);
