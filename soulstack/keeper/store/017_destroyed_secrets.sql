-- SPDX-License-Identifier: AGPL-3.0-or-later

-- Up to schema 16, a `destroy` run deleted the known secrets of its incarnation, although it may
-- have left them in files. Their values are lost, so diffs omit the previous content of those files.

create temporary table destroyed on commit drop as
  select incarnation, finished_at as destroyed_at from runs
  where kind = 'destroy' and status = 'success'
  union
  select payload ->> 'incarnation', created_at from audit_log
  where event = 'incarnation.destroy_completed' and payload @> '{"status": "success"}';

-- The periods in which any diff of the same name may show a lost secret: until a complete run has
-- converged. Nothing is known about the runs that were cleaned up.
create temporary table unmasked on commit drop as
  select incarnation, destroyed_at, coalesce((
    select min(finished_at) from runs r
    where r.incarnation = d.incarnation and started_at > destroyed_at and status = 'success'
      and not is_dry and not is_partial and options @> '{"converges": true}'), 'infinity') as until
  from destroyed d
  where exists (
    select from runs r where r.incarnation = d.incarnation and started_at < destroyed_at
      and not is_dry and strpos(input::text, 'REDACTED') > 0
  ) or exists (
    select from audit_log where event = 'incarnation.run_completed' and created_at < destroyed_at
      and payload ->> 'incarnation' = d.incarnation and not payload @> '{"dry_run": true}'
      and not exists (select from runs where apply_id = correlation_id));

-- The same for single files, whoever changes them: until a task has replaced the whole file.
create temporary table left_files on commit drop as
  select sid, path, destroyed_at, coalesce((
    select min(t.created_at) from task_results t join runs on apply_id = t.run
    where t.sid = written.sid and t.created_at > destroyed_at and not is_dry
      and t.status = 'changed' and starts_with(module, 'core.file.')
      and starts_with(diff, '--- ' || path || E'\n')), 'infinity') as until
  from (
    select distinct sid, destroyed_at,
      substring(note from '^(?:create|change) (/.*?)(?:: content.*)?$') as path
    from destroyed join runs using (incarnation) join task_results on run = apply_id,
      unnest(notes) note
    where started_at < destroyed_at and not is_dry
      and 'the diff contains a secret and is not shown' = any(notes)) written
  where path is not null;

create function without_old_content(diff text) returns text language sql immutable as $$
  select case when diff ~ '\n@@ -[1-9]'
    then split_part(diff, E'\n@@ ', 1) || E'\n(not shown: the previous content may have a secret)\n'
    else diff end
$$;

with removed as (
  update task_results t set diff = without_old_content(diff)
  from runs r
  where t.run = apply_id and diff ~ '\n@@ -[1-9]' and (
    exists (select from unmasked u where u.incarnation = r.incarnation
      and t.created_at between destroyed_at and until)
    or exists (select from left_files f where f.sid = t.sid
      and t.created_at between destroyed_at and until
      and starts_with(diff, '--- ' || path || E'\n')))
  returning apply_id, case when incarnation is null then 'destiny' else 'incarnation' end as kind,
    coalesce(incarnation, service) as name, substring(diff from '^--- ([^\n]*)') as path)
insert into audit_log (id, event, source, payload)
-- An earlier migration may have used the ID of the run.
select left(max(apply_id), 10) || upper(left(md5(kind || name), 16)), 'run.diffs_removed',
  'keeper_internal', jsonb_build_object(kind, name, 'files', (array_agg(distinct path))[1:100],
    'advice', 'Diffs may have shown secrets: rotate those that runs have written to these files')
from removed group by kind, name;

insert into known_secrets (owner, is_incomplete)
select distinct 'incarnation ' || incarnation, true from unmasked where until = 'infinity'
on conflict (owner) do update set is_incomplete = true;

-- The files that may still have a lost secret.
create table secret_files (sid text, path text, primary key (sid, path));
insert into secret_files select distinct sid, path from left_files where until = 'infinity';

create function hide_secret_file() returns trigger language plpgsql as $$
declare
  file text := substring(new.diff from '^--- ([^\n]*)');
begin
  if not exists (select from secret_files where sid = new.sid and path = file) then
    return new;
  end if;
  new.diff := without_old_content(new.diff);
  delete from secret_files where sid = new.sid and path = file
    and new.status = 'changed' and starts_with(new.module, 'core.file.')
    and not (select is_dry from runs where apply_id = new.run);
  return new;
end $$;

create trigger hide_secret_file before insert on task_results
for each row when (new.diff <> '') execute function hide_secret_file();
