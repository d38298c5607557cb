-- SPDX-License-Identifier: AGPL-3.0-or-later

alter table incarnations
  -- Why the hosts may differ from the state. It outlasts other runs and locks, until a run
  -- converges or a check finds all hosts clean.
  add column drift jsonb,
  -- The result of the last drift check; null if there was none, or its drift has been repaired.
  add column drift_check text check (drift_check in ('clean', 'drifted', 'unchecked')),
  -- The input of the last run that converged; null stands for the input in "spec".
  add column applied_input jsonb,
  add column sealed_input text;

update incarnations set drift = coalesce(status_details, '{}'),
  drift_check = case when status_details ? 'summary' then 'drifted' end
where status = 'drift';

alter table voyage_targets add column drift text check (drift in ('clean', 'drifted', 'unchecked'));

update voyage_targets t set drift = coalesce((
    select case when result ->> 'drifted' <> '0' then 'drifted'
      when r.status = 'success' and result ->> 'unsupported' = '0' then 'clean' end
    from runs r where apply_id = t.run), 'unchecked')
from voyages where voyage_id = voyage and recipe ->> 'kind' = 'drift' and t.finished_at is not null;
