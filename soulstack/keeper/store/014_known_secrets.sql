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

-- The hosts of each owner's runs. Owners can share a file there, so they mask each other's secrets.
create table secret_hosts (sid text, owner text, primary key (sid, owner));

-- Later runs masked the secret input of a creation, and of a complete run whose input was kept.
create temporary table owned_runs on commit drop as
  select apply_id, incarnation, started_at,
    coalesce('incarnation ' || incarnation, 'destiny ' || r.service) as owner,
    not is_dry and strpos(input::text, 'REDACTED') > 0
      and started_at is distinct from i.created_at
      and not (r.status = 'success' and not is_partial and options @> '{"keepsInput": true}')
      as has_lost_secret
  from runs r left join incarnations i on name = incarnation where kind <> 'errand';
create index on owned_runs (owner, started_at) where has_lost_secret;

insert into secret_hosts select distinct sid, owner from run_hosts join owned_runs on apply_id = run;

-- The tasks that wrote a secret to a file, also one from Vault. Their notes name the file.
create temporary table secret_writes on commit drop as
  select owner, sid, run, created_at, array_to_string(notes, ' ') as notes
  from task_results join owned_runs on apply_id = run join runs using (apply_id)
  where not is_dry and 'the diff contains a secret and is not shown' = any(notes);
create index on secret_writes (owner);
create index on secret_writes (sid);

-- Nothing is known about the runs that were cleaned up.
create temporary table cleaned_up on commit drop as
  select distinct payload ->> 'incarnation' as incarnation from audit_log
  where event in ('incarnation.run_completed', 'push.completed')
    and not payload @> '{"dry_run": true}'
    and not exists (select from runs where apply_id = correlation_id);

-- Only a diff that shows the previous content of a file can have the secret of an earlier run.
with removed as (
  update task_results t set diff = split_part(diff, E'\n@@ ', 1)
    || E'\n(not shown: the previous content may have a secret)\n'
  from owned_runs r
  where t.run = apply_id and diff ~ '\n@@ -[1-9]' and (
    exists (select from cleaned_up c where c.incarnation is not distinct from r.incarnation)
    or exists (select from owned_runs e where e.owner = r.owner and e.has_lost_secret
      and e.apply_id <> t.run and e.started_at < t.created_at)
    or exists (select from secret_writes w where (w.owner = r.owner or w.sid = t.sid)
      and w.run <> t.run and w.created_at < t.created_at
      and strpos(w.notes, substring(diff from '^--- ([^\n]*)')) > 0))
  returning owner, apply_id, substring(diff from '^--- ([^\n]*)') as path)
insert into audit_log (id, event, source, payload)
select max(apply_id), 'run.diffs_removed', 'keeper_internal', jsonb_build_object(
  split_part(owner, ' ', 1), split_part(owner, ' ', 2),
  'files', (array_agg(distinct path))[1:100],
  'advice', 'Diffs may have shown secrets: rotate those that runs have written to these files')
from removed group by owner;

-- A complete run that converged has replaced the secrets of the runs before it.
insert into known_secrets (owner, is_incomplete)
select 'incarnation ' || name, true from incarnations
where status <> 'ready' and name in (select incarnation from cleaned_up) or (
  select max(started_at) from owned_runs where owner = 'incarnation ' || name and has_lost_secret
) > coalesce((
  select max(started_at) from runs where incarnation = name and not is_dry and status = 'success'
    and not is_partial and kind = 'scenario'
    and (scenario in ('converge', created_scenario) or options @> '{"converges": true}')
), '-infinity');
