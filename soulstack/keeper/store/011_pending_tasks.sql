-- SPDX-License-Identifier: AGPL-3.0-or-later

-- The triggered tasks that have not succeeded on a host. Pushes can overlap, so each run has its own
-- rows, and replaces only those of the runs that it has read.
create table pending_tasks (
  run text not null,
  sid text not null,
  incarnation text references incarnations on delete cascade,
  -- Of a push: its destiny.
  service text not null,
  tasks jsonb not null,
  primary key (run, sid)
);
create index on pending_tasks (incarnation);

alter table incarnations add column follows_covens boolean not null default false;
alter table souls add column agent_version text;

-- The hosts that were added to an incarnation, and those that it follows. An agent that has never
-- connected would stop every run.
create view incarnation_hosts as
  select incarnation, sid, role from incarnation_members
  union all
  select name, sid, '' from incarnations i join souls s on s.covens @> i.covens
  where follows_covens and i.covens <> '{}' and s.status <> 'revoked'
    and (transport = 'ssh' or facts is not null)
    and not exists (select from incarnation_members where incarnation = name and sid = s.sid);

-- The hosts that have all covens of an incarnation, but get none of its runs.
create view left_out_hosts as
  select name as incarnation, sid from incarnations i join souls s on s.covens @> i.covens
  where i.covens <> '{}' and s.status <> 'revoked'
    and not exists (select from incarnation_hosts where incarnation = name and sid = s.sid);
