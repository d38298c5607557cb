-- SPDX-License-Identifier: AGPL-3.0-or-later

-- The tasks that Ansible roles have finished, with secrets masked. The rows end with their run.
create table task_progress (
  -- A watcher follows these rows and the results with one cursor.
  id bigint not null default nextval('task_results_id_seq'),
  run text not null,
  sid text not null,
  passage integer not null,
  number integer not null,
  name text not null,
  note text not null,
  primary key (run, sid, passage, number),
  foreign key (run, sid, passage) references run_requests on delete cascade
);
create index on task_progress (run, id);
