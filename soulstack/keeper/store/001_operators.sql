-- SPDX-License-Identifier: AGPL-3.0-or-later

create table operators (
  aid text primary key,
  display_name text not null default '',
  created_by text,
  created_at timestamptz not null default now(),
  revoked_at timestamptz
);

create table roles (
  name text primary key,
  description text not null default '',
  builtin boolean not null default false,
  permissions text[] not null,
  created_at timestamptz not null default now()
);

insert into roles (name, description, builtin, permissions)
values ('cluster-admin', 'May do everything', true, '{*}');

create table role_operators (
  aid text not null references operators,
  role text not null references roles on delete cascade,
  granted_by text,
  primary key (aid, role)
);

create table services (
  name text primary key,
  git text not null,
  ref text not null,
  refresh text,
  created_at timestamptz not null default now(),
  updated_at timestamptz not null default now()
);

create table settings (key text primary key, value text not null);

create table providers (
  name text primary key,
  type text not null,
  region text not null,
  credentials_ref text,
  owns_credentials boolean not null default false,
  fqdn_suffix text,
  created_at timestamptz not null default now()
);

create table profiles (
  name text primary key,
  provider text not null references providers,
  params jsonb not null,
  cloud_init text,
  created_at timestamptz not null default now()
);

create table audit_log (
  id text primary key,
  event text not null,
  source text not null,
  aid text,
  correlation_id text,
  payload jsonb not null,
  created_at timestamptz not null default clock_timestamp()
);

create index on audit_log (created_at);
create index on audit_log (correlation_id);
