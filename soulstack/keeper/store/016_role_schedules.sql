-- SPDX-License-Identifier: AGPL-3.0-or-later

-- Ansible roles now get traits as variables and covens as groups, so the same role can give another
-- result. No role may run until a person has looked at it. The sources are in Git, so only the
-- stored runs can show that a scenario or destiny has no role.
create temporary table role_free on commit drop as
  with units as (
    select kind = 'push' as is_push, service, ref,
      case when kind = 'push' then '' else scenario end as scenario,
      status = 'success' and not is_partial as is_complete,
      apply_id in (select run from task_results where module = 'core.ansible.role') as has_role
    from runs where kind <> 'errand')
  select is_push, service, ref, scenario from units group by 1, 2, 3, 4
  having bool_or(is_complete) and not bool_or(has_role);

create temporary table held on commit drop as
  select id, 'Stopped by the upgrade, because it may apply an Ansible role, and roles now get '
    || 'traits as variables: review a dry run, and then ' as reason
  from (
    select cadence_id as id, recipe from cadences where enabled
    union select voyage_id, recipe from voyages where finished_at is null
  ) work where not recipe @> '{"dry_run": true}' and case recipe ->> 'kind'
    when 'push' then not exists (
      select from role_free where is_push and service || '@' || ref = recipe ->> 'destiny')
    when 'scenario' then exists (
      select from incarnations i
      where coalesce(recipe #> '{target,incarnations}' ? name, true)
        and coalesce(recipe #>> '{target,service}' in ('', service), true)
        and coalesce(to_jsonb(covens) @> (recipe #> '{target,coven}'), true)
        and (false, service, ref, recipe ->> 'scenario_name') not in (table role_free))
  end;

update cadences set enabled = false, revision = revision + 1, last_skipped = false,
  last_error = reason || 'resume the schedule'
from held where cadence_id = id;

update voyage_targets set status = 'cancelled', finished_at = now(),
  message = reason || 'start the job again'
from held where voyage = id and status = 'pending';

-- A job that was scheduled for later shows at once that it will not run.
update voyages set cancel_requested = true from held where voyage_id = id and status = 'scheduled';
