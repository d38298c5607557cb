-- SPDX-License-Identifier: AGPL-3.0-or-later

-- Every secret that a run has used. A host may keep one in a file long after the Keeper has another
-- value, so later runs mask all of them. The rows outlive an incarnation whose hosts are left as
-- they are.
create table known_secrets (
  -- "incarnation NAME", or "destiny NAME" for pushes.
  owner text primary key,
  sealed_texts text,
  -- The hosts may have secrets that were not recorded, so diffs do not show the content of files.
  is_incomplete boolean not null default false
);

create temporary table owned_runs on commit drop as
  select apply_id, incarnation, started_at,
    coalesce('incarnation ' || incarnation, 'destiny ' || service) as owner,
    not is_dry and (strpos(input::text, 'REDACTED') > 0 or exists (
      select from task_results where run = apply_id
        and (no_log or 'the diff contains a secret and is not shown' = any(notes)))) as sent_secret
  from runs where kind <> 'errand';
create index on owned_runs (owner, started_at) where sent_secret;

-- Since when the hosts may have had a secret. Nothing is known about the runs that were cleaned up.
create temporary table first_secrets on commit drop as
  with cleaned_up as (
    select distinct payload ->> 'incarnation' as incarnation from audit_log
    where event in ('incarnation.run_completed', 'push.completed')
      and not exists (select from runs where apply_id = correlation_id))
  select owner, min(case when sent_secret then started_at end) as first_at,
    exists (select from cleaned_up c where c.incarnation is not distinct from r.incarnation)
      as has_gaps
  from owned_runs r group by owner, incarnation;

-- The secrets of a run were masked in its own diffs, but not in those of later runs. Only a diff
-- that shows the previous content of a file can have one.
with removed as (
  update task_results t set diff = split_part(diff, E'\n@@ ', 1)
    || E'\n(not shown: the previous content may have a secret)\n'
  from owned_runs r join first_secrets using (owner)
  where t.run = apply_id and diff ~ '\n@@ -[1-9]'
    and (has_gaps or first_at < t.created_at and exists (
      select from owned_runs earlier where earlier.owner = r.owner and earlier.sent_secret
        and earlier.apply_id <> r.apply_id and earlier.started_at < t.created_at))
  returning owner, apply_id, split_part(substr(diff, length('--- ') + 1), E'\n', 1) as path)
insert into audit_log (id, event, source, payload)
select max(apply_id), 'run.diffs_removed', 'keeper_internal', jsonb_build_object(
  split_part(owner, ' ', 1), split_part(owner, ' ', 2),
  'files', (array_agg(distinct path))[1:100],
  'advice', 'Diffs may have shown secrets: rotate those that runs have written to these files')
from removed group by owner;

-- A complete run that converged has replaced the secrets of the runs before it.
insert into known_secrets (owner, is_incomplete)
select 'incarnation ' || name, true
from incarnations i join first_secrets on owner = 'incarnation ' || name
where has_gaps and status <> 'ready' or (
  select max(started_at) from owned_runs where incarnation = name and sent_secret
) > coalesce((
  select max(started_at) from runs where incarnation = name and not is_dry and status = 'success'
    and not is_partial and kind = 'scenario'
    and (scenario in ('converge', created_scenario) or options ->> 'converges' = 'true')
), '-infinity');
