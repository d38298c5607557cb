-- SPDX-License-Identifier: AGPL-3.0-or-later

-- The members at the last drift check.
alter table incarnations add column checked_hosts text[];

create function hosts_of(text) returns text[] language sql stable as $$
  select array(select sid from incarnation_hosts where incarnation = $1 order by sid)
$$;

update incarnations set checked_hosts = hosts_of(name) where drift_check is not null;

-- A clean check says nothing about other members. Hosts also join through their covens, without a
-- write to the incarnation, so the members are compared on each read.
create function drift_check_of(i incarnations) returns text language sql stable as $$
  select case when i.drift_check = 'clean' and i.checked_hosts is distinct from hosts_of(i.name)
    then 'unchecked' else i.drift_check end
$$;
