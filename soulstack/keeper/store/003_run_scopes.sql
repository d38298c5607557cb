-- SPDX-License-Identifier: AGPL-3.0-or-later

-- The journal outlives an incarnation, and its name may be taken again: who may read a run is
-- decided by the covens and traits that its own incarnation had.
alter table runs add column former_covens text[], add column former_traits jsonb;

create function keep_scope_of_runs() returns trigger language plpgsql as $$
begin
  update runs set former_covens = old.covens, former_traits = old.traits
  where incarnation = old.name and former_covens is null;
  return old;
end $$;

create trigger keep_scope_of_runs after delete on incarnations
for each row execute function keep_scope_of_runs();

create index on runs (started_at);
