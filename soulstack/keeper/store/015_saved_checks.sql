-- SPDX-License-Identifier: AGPL-3.0-or-later

-- A dry run that succeeded keeps its sealed_order, so that it can be applied.
create index on runs (incarnation) where sealed_order is not null;

-- The fields of the state that are newer than applied_input; null stands for all.
alter table incarnations add column newer_state text[];

-- A drift result does not hold after a run that may have changed the hosts.
update incarnations i set drift_check = null
where drift_check = 'clean' and (
  select max(started_at) from runs where incarnation = name and not is_dry
) > (select max(started_at) from runs where incarnation = name and kind = 'drift');

alter table cadences
  -- The input with its secrets masked; null if they cannot be told from the rest.
  add column input jsonb,
  -- The last due time passed while the previous job was running.
  add column last_skipped boolean not null default false;

update cadences set last_skipped = true where starts_with(last_error, 'Skipped:');
