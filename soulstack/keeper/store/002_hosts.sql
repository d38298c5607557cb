-- SPDX-License-Identifier: AGPL-3.0-or-later

-- Hosts, incarnations and runs. Columns named sealed_* are encrypted with a key that only Vault
-- holds; their plain neighbours are the same with the secrets masked.

create table souls (
  sid text primary key,
  transport text not null check (transport in ('agent', 'ssh')),
  -- "connected" and "disconnected" are a late copy of Redis and decide nothing.
  status text not null default 'pending'
    check (status in ('pending', 'connected', 'disconnected', 'revoked', 'expired')),
  covens text[] not null default '{}',
  traits jsonb not null default '{}',
  note text not null default '',
  ssh_target jsonb,
  facts jsonb,
  facts_digest text,
  facts_collected_at timestamptz,
  facts_received_at timestamptz,
  last_seen_at timestamptz,
  last_seen_by text,
  created_by text,
  created_at timestamptz not null default now()
);
create index on souls using gin (covens);

create table bootstrap_tokens (
  token_hash text primary key,
  sid text not null references souls on delete cascade,
  expires_at timestamptz not null,
  used_at timestamptz,
  used_by text,
  created_at timestamptz not null default now()
);
create index on bootstrap_tokens (sid);
create unique index on bootstrap_tokens (sid) where used_at is null;

create table soul_seeds (
  fingerprint text primary key,
  sid text not null references souls on delete cascade,
  serial text not null,
  -- "issued" becomes "active" when the agent first shows it, "orphaned" when it asks for another.
  status text not null
    check (status in ('issued', 'active', 'superseded', 'expired', 'revoked', 'orphaned')),
  expires_at timestamptz not null,
  issued_by text not null,
  created_at timestamptz not null default now()
);
create index on soul_seeds (sid);
create unique index on soul_seeds (sid) where status = 'active';

create table incarnations (
  name text primary key,
  service text not null references services,
  ref text not null,
  commit text not null,
  state_schema_version integer not null,
  spec jsonb not null,
  sealed_spec text,
  state jsonb not null default '{}',
  sealed_state text,
  status text not null default 'ready' check (status in
    ('ready', 'applying', 'error_locked', 'migration_failed', 'drift', 'destroying', 'destroy_failed')),
  status_details jsonb,
  covens text[] not null default '{}',
  traits jsonb not null default '{}',
  created_scenario text,
  -- The run that holds it, or held it last.
  last_run text,
  created_by text,
  created_at timestamptz not null default now(),
  updated_at timestamptz not null default now()
);

create table incarnation_members (
  incarnation text not null references incarnations on delete cascade,
  sid text not null references souls,
  role text not null default '',
  bound_by text,
  primary key (incarnation, sid)
);
create index on incarnation_members (sid);

create table state_history (
  history_id text primary key,
  incarnation text not null references incarnations on delete cascade,
  run text not null,
  scenario text not null,
  is_migration boolean not null default false,
  state_before jsonb not null,
  state_after jsonb not null,
  changed_by text,
  created_at timestamptz not null default now()
);
create index on state_history (incarnation, created_at);

-- The journal outlives incarnations and hosts, so it refers to neither.
create table runs (
  apply_id text primary key,
  kind text not null check (kind in ('scenario', 'destroy', 'drift', 'upgrade', 'push')),
  incarnation text,
  -- Of a push: its destiny.
  service text not null,
  scenario text not null,
  ref text not null,
  commit text not null,
  is_dry boolean not null,
  input jsonb not null,
  sealed_order text,
  sealed_secrets text,
  status text not null default 'applying'
    check (status in ('applying', 'success', 'failed', 'partial_failed', 'cancelled')),
  waiting text,
  error text,
  cancel_requested boolean not null default false,
  driver text,
  driver_until timestamptz not null default now(),
  epoch integer not null default 0,
  started_by text,
  started_at timestamptz not null default now(),
  finished_at timestamptz
);
create index on runs (started_at) where status = 'applying';
create index on runs (incarnation, started_at);

create table run_hosts (
  run text not null references runs on delete cascade,
  sid text not null,
  status text not null default 'applying'
    check (status in ('applying', 'success', 'failed', 'cancelled', 'orphaned', 'no_match')),
  -- As it was when the run began; null for an agent.
  ssh_target jsonb,
  passage integer,
  attempt integer,
  error_summary text,
  failed_plan_index integer,
  primary key (run, sid)
);
create index on run_hosts (sid);

-- Requests and answers last as long as their run applies.
create table run_requests (
  run text not null references runs on delete cascade,
  sid text not null,
  passage integer not null,
  route text not null,
  status text not null default 'planned'
    check (status in ('planned', 'dispatched', 'answered', 'unsent', 'orphaned')),
  digest text not null,
  task_count integer not null,
  sealed_body text,
  due_at timestamptz not null,
  attempt integer not null default 0,
  process text,
  dispatched_at timestamptz,
  primary key (run, sid, passage)
);
create index on run_requests (status) where status in ('planned', 'dispatched');

create table run_answers (
  run text not null,
  sid text not null,
  passage integer not null,
  -- The task in its request; -1 is the end of the request.
  place integer not null,
  sealed_body text not null,
  heard_in integer not null default 0,
  primary key (run, sid, passage, place),
  foreign key (run, sid, passage) references run_requests on delete cascade
);
create index on run_answers (run, heard_in);

create table task_results (
  -- Within a run it grows in the order of commits, so that a watcher can follow it.
  id bigint generated always as identity,
  run text not null references runs on delete cascade,
  sid text not null,
  plan_index integer not null,
  name text not null,
  module text not null,
  place text not null,
  status text not null check (status in ('ok', 'changed', 'failed', 'timed_out', 'skipped', 'unknown')),
  attempts integer not null,
  notes text[] not null,
  diff text not null,
  error_code text,
  error text,
  created_at timestamptz not null default now(),
  primary key (run, sid, plan_index)
);
create index on task_results (run, id);

-- One text sealed at the first start: an instance with another key must not begin.
create table seal_check (only_row boolean primary key default true check (only_row), sealed_text text not null);
